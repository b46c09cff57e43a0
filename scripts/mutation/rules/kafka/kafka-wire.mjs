// Mutation rules for the Kafka listener's connections and authentication.

import { foundIn } from '../world-rule.mjs'

const PREFIX = 'Kafka connections: '
const inConnections = foundIn('@kafka/server/connections', PREFIX)
const inAuthentication = foundIn('@kafka/server/authentication', PREFIX)

const CONNECTION = '@kafka/server/connection'
const DISPATCHER = '@kafka/server/dispatcher'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_WIRE_RULES = [
  inConnections('other than Produce run one at a time', 'a request waits for the Produce requests before it', [
    CONNECTION,
    '«running.length > 0 && !isProduce»',
    'false',
  ]),
  inConnections('when a handler closes the connection', 'no request starts after one that closes the connection', [
    CONNECTION,
    'if («this.#hasLastOutcome»)',
    'false',
  ]),
  inConnections('a disconnected client', "a disconnected client's requests still run", [
    CONNECTION,
    "«this.#stage !== 'open' || !this.hasSession»",
    'true',
  ]),
  inConnections('does not read its responses', 'no request starts while the client is not reading responses', [
    CONNECTION,
    '? «this.#socket.writableNeedDrain» :',
    'false',
  ]),
  inConnections('exhaust the memory budget', 'one connection may exceed the memory budget', [
    '@kafka/server/budget',
    '«isStarved && this.#overdrawn === reader»',
    'false',
  ]),
  inAuthentication('no handler is called', 'SASL ends an anonymous session', [
    DISPATCHER,
    '«this.#dropSession()»;\n        this.#sasl =',
    'undefined',
  ]),
  inAuthentication('replayed proof', 'a SCRAM proof must repeat the nonce', [
    '@kafka/server/sasl',
    '«!echoedNonce.endsWith(nonce)»',
    'false',
  ]),
]
