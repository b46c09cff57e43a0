// Installs the Kafka clients before the tests run, so that no test times out on a download.

import { readOptions, refuse } from '../options.mjs'
import { franzGo, java, kcat, python } from './kafka-clients.mjs'

/** @type {Record<string, () => unknown>} */
const clients = {
  kcat: () => kcat([]),
  'confluent-kafka': () => python([]),
  Java: () => java('Calls', []),
  'franz-go': () => franzGo([]),
}
const { values } = readOptions(
  "Installs Kafka's clients for the tests. It needs kcat, Python with pip, a JDK 25 with Maven, and Go 1.27.",
  { only: { type: 'string', default: Object.keys(clients).join(), help: 'clients to install, separated by commas' } },
)
for (const name of values.only.split(',')) {
  if (!Object.hasOwn(clients, name)) refuse(`Unknown client '${name}'; --help lists them`)
  try {
    clients[name]()
    console.log(`${name}: ready`)
  } catch (error) {
    console.error(`${name}: ${error instanceof Error ? error.message : error}`)
    process.exitCode = 1
  }
}
