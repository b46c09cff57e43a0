// The rules of the Kafka listener's connections and authentication.

import { foundIn } from '../world-rule.mjs'

const PREFIX = 'Kafka connections: '
const inConnections = foundIn('@kafka/server/connections', PREFIX)
const inAuthentication = foundIn('@kafka/server/authentication', PREFIX)
const inRights = foundIn('@kafka/server/rights', PREFIX)

const CONNECTION = '@kafka/server/connection'
const DISPATCHER = '@kafka/server/dispatcher'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_WIRE_RULES = [
  inConnections('runs alone', 'a request waits for the Produce requests before it', [
    CONNECTION,
    '«running.length > 0 && !isProduce»',
    'false',
  ]),
  inConnections('hangs up', 'no request starts after one that ends the connection', [
    CONNECTION,
    'if («this.#hasLastOutcome»)',
    'false',
  ]),
  inConnections('has left', 'the requests of a client that has left still run', [
    CONNECTION,
    "«this.#stage !== 'open' || !this.hasSession»",
    'true',
  ]),
  inConnections('reads no answers', 'no request starts while answers are unread', [
    CONNECTION,
    '? «this.#socket.writableNeedDrain» :',
    'false',
  ]),
  inConnections('fill the budget', 'one connection may exceed the budget', [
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
  inAuthentication('that is revoked', 'a revoked session ends its connection', [
    DISPATCHER,
    '«this.#line.destroy()»',
    'undefined',
  ]),
  inRights('just one right is missing', 'handlers ask the session for rights', [
    DISPATCHER,
    '«session.may(operation, { type, name })»',
    'true',
  ]),
]
