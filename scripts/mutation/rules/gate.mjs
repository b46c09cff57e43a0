// Mutation rules for connection admission and authentication.

import { foundIn } from './world-rule.mjs'

const admission = foundIn('world/admission', 'admission: ')
const client = foundIn('world/client-authentication', 'admission: ')
const http = foundIn('http/secured-http', 'admission: ')
const socket = foundIn('text/tls', 'admission: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const GATE_RULES = [
  admission('are split', 'protocol detection waits for four bytes', [
    'net/access/admission',
    '«connection.early.length >= HEAD_BYTES»',
    'true',
  ]),
  admission('ten seconds', 'authentication has a time limit', [
    'net/access/admission',
    '«machine.nowMs() >= untilMs»',
    'false',
  ]),
  admission('4 KiB', 'a greeting has a size limit', [
    'net/client-connections',
    'new LongFrames(«GREETING_BYTES_MAX»)',
    'undefined',
  ]),
  admission('a thousand', 'handshakes have a rate limit', ['net/access/admission', '«usedUntilMs > nowMs»', 'false']),
  admission('a flood of connections', 'handshakes are scheduled fairly between addresses', [
    'net/access/fair-queue',
    '[address, queue] of «this.#queues»',
    '[...this.#queues].sort(([, one], [, other]) => other.size - one.size)',
  ]),
  admission('port at its connection', 'an authenticated client is not evicted', [
    'net/access/admission',
    '«this.#unauthenticated.oldestOfLongest()»',
    '[...this.#connections][0]',
  ]),
  admission('port at its connection', 'a TLS handshake gets no plaintext reply', [
    'net/access/admission',
    '«wantsTls ? undefined : fullFarewell»',
    'fullFarewell',
  ]),
  socket('exceeds the size limit', 'a handshake has a size limit', [
    'net/access/admission',
    "«stage === 'handshake'» ? HANDSHAKE_BYTES_MAX",
    'false',
  ]),
  client('greets only', "a node with a secret waits for the client's greeting", [
    'net/client-connections',
    '«this.#options.authenticator !== undefined»',
    'false',
  ]),
  client('looked up', 'calls wait for authentication', [
    'net/client-connections',
    "«this.#stage === 'authenticating'»",
    'false',
  ]),
  client('without TLS', 'a plain connection is not treated as TLS', [
    'net/access/client-authentication',
    'isTls: «peer !== undefined»',
    'true',
  ]),
  client('including paused ones', 'a revocation closes connections', [
    'net/access/client-authentication',
    "«refuse(error, 'revoked')»",
    'undefined',
  ]),
  client('a PUT in flight', 'a PUT that may have been stored gets no ERR', [
    'text/connection',
    'isSafe = «this.#answers.length === 0»',
    'true',
  ]),
  client('authorized individually', 'text requests are authorized', [
    'text/connection',
    '«authorize(this.#caller, request)»',
    'undefined',
  ]),
  client('routes and receipts', 'a route requires a right to the partition', [
    'net/client-connections',
    '«mayKnowPartition(caller, partition)»',
    'true',
  ]),
  http('require HTTPS', 'metrics require the monitor right', [
    'node/http/http-access',
    "«authorize(caller, { operation: '/metrics' })»",
    'undefined',
  ]),
]
