import { partitionOfKey, Walrus } from 'walrus-log'
import { callsPerSecond, keyOf, openCustomers, PATIENT, TOPIC } from './customers.js'

/** The default of an entity type. */
const PARTITIONS = 4

/**
 * Creates a log with `keys` sleeping customers that have made `each` payments of one cent apiece. The last payment goes through the entity,
 * so that the stored states are laid out as in real use.
 */
export async function makeHistory(directory: string, keys: number, each: number, reminds = false): Promise<void> {
  await using walrus = await Walrus.open(directory)
  if (each > 1) await writePayments(walrus, keys, each - 1)
  const customers = await openCustomers(walrus, {}, reminds)
  await callsPerSecond(keys, (number) => customers.get(keyOf(number)).ask.with(PATIENT).pay(1))
}

/** Writes the events with plain producers, in the format of docs/internals/format.md. This is many times faster than using entities. */
async function writePayments(walrus: Walrus, keys: number, each: number): Promise<void> {
  // Once entities have opened these topics, they refuse appends.
  const options = { codec: 'msgpack', partitions: PARTITIONS } as const
  const events = await walrus.topic(TOPIC, options)
  const states = await walrus.topic(`${TOPIC}.states`, { ...options, cleanup: 'compact' })
  const keysOf = Array.from({ length: PARTITIONS }, (): { key: Uint8Array }[] => [])
  for (let number = 0; number < keys; number++) {
    const key = Buffer.from(keyOf(number))
    keysOf[partitionOfKey(key, PARTITIONS)].push({ key })
  }
  for (const [partition, own] of keysOf.entries()) {
    await using paying = events.producer({ partition })
    await using storing = states.producer({ partition })
    const event = { cents: 1 }
    for (let round = 0; round < each; round++)
      for (const options of own) while (!paying.send(event, options)) await paying.ready()
    const headers = { at: own.length * each }
    for (const { key } of own) while (!storing.send({ cents: each }, { key, headers })) await storing.ready()
    await storing.append({ events: headers.at, answers: 0, behind: [] }, { key: Uint8Array.of(0xff), headers })
  }
}
