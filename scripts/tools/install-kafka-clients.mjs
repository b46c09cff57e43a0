// Installs the Kafka clients before the full tier runs, so that no test times out on a download.

import { readOptions } from '../options.mjs'
import { franzGo, java, kcat, python } from './kafka-clients.mjs'

readOptions("Installs Kafka's clients for the tests. It needs kcat, Python with pip, a JDK 17 with Maven, and Go.", {})

const clients = {
  kcat: () => kcat([]),
  'confluent-kafka': () => python([]),
  Java: () => java('Calls', []),
  'franz-go': () => franzGo([]),
}
for (const [name, install] of Object.entries(clients)) {
  try {
    install()
    console.log(`${name}: ready`)
  } catch (error) {
    console.error(`${name}: ${error instanceof Error ? error.message : error}`)
    process.exitCode = 1
  }
}
