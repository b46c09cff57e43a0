/** Exercises an append, a group and an entity. Each is passed a date, whose class differs between realms and under fake timers. */
exports.exercise = async (walrus, counters) => {
  const jobs = await walrus.topic('jobs', { codec: 'msgpack', retention: { bytes: 2 ** 30 } })
  await jobs.producer().append({ at: new Date(7) })
  const times = []
  await jobs.consumer('worker', { follow: false }).each(({ value }) => void times.push(value.at.getTime()))
  return `handled ${times}, ${await counters.get('a').ask.add(new Date(7))}`
}
