/** Exercises an append, a group and an entity. Each is passed a date, whose class differs between realms and under fake timers. */
exports.exercise = async (walrus, counters) => {
  const jobs = await walrus.topic('jobs', { codec: 'msgpack', retention: { bytes: 2 ** 30 } })
  await jobs.producer().append({ at: new Date(7) })
  const times = []
  await jobs.consumer('worker', { follow: false }).each(({ value }) => void times.push(value.at.getTime()))
  return `handled ${times}, ${await counters.get('a').ask.add(new Date(7))}`
}

/** Runs one job from a handler's module, and throws unless it has the right result. */
exports.runJob = async (walrus, url) => {
  const queue = await walrus.queue('threads', { codec: 'msgpack' })
  const worker = queue.work(url)
  const { id } = await queue.add({ at: new Date(7) })
  // `closed` rejects if the module cannot be loaded.
  const result = await Promise.race([queue.result(id), worker.closed])
  await worker.close()
  if (result !== 'counted 7') throw new Error(`the job's result is ${result}`)
}

/** Also adds enough jobs for every running worker to get one, and lists their distinct results. */
exports.respond = async ({ walrus, counters, emails }) => {
  const added = await emails.addAll(Array.from({ length: 8 }, (_, input) => ({ input })))
  const results = new Set(await Promise.all(added.map(({ id }) => emails.result(id))))
  return `${await exports.exercise(walrus, counters)}, ${[...results]}`
}
