// The rules of admission and authentication.

import { foundIn } from './world-rule.mjs'

const admission = foundIn('world/admission', 'admission: ')
const client = foundIn('world/client-authentication', 'admission: ')
const http = foundIn('http/secured-http', 'admission: ')
const socket = foundIn('text/tls', 'admission: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const GATE_RULES = [
  admission('are split', 'the protocol is chosen by four bytes', [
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
  admission('keeps connecting', 'addresses take turns to handshake', [
    'net/access/fair-queue',
    '[address, queue] of «this.#queues»',
    '[...this.#queues].sort(([, one], [, other]) => other.size - one.size)',
  ]),
  admission('full of known', 'a known client keeps its slot', [
    'net/access/admission',
    '«this.#unauthenticated.oldestOfLongest()»',
    '[...this.#connections][0]',
  ]),
  admission('full of known', 'a handshake gets no plain answer', [
    'net/access/admission',
    '«wantsTls ? undefined : fullFarewell»',
    'fullFarewell',
  ]),
  socket('beyond its limit', 'a handshake has a size limit', [
    'net/access/admission',
    "«stage === 'handshake'» ? HANDSHAKE_BYTES_MAX",
    'false',
  ]),
  client('greets only', 'a node with a secret greets last', [
    'net/client-connections',
    '«this.#options.authenticator !== undefined»',
    'false',
  ]),
  client('looked up', 'calls wait for authentication', [
    'net/client-connections',
    "«this.#stage === 'authenticating'»",
    'false',
  ]),
  client('without TLS', 'a plain connection is not taken for TLS', [
    'net/access/client-authentication',
    'isTls: «peer !== undefined»',
    'true',
  ]),
  client('also paused', 'a revocation ends connections', [
    'net/access/client-authentication',
    "«refuse(error, 'revoked')»",
    'undefined',
  ]),
  client('under way', 'a PUT that may be stored gets no ERR', [
    'text/connection',
    'isSafe = «this.#answers.length === 0»',
    'true',
  ]),
  client('one by one', 'text requests are authorized', [
    'text/connection',
    '«authorize(this.#caller, request)»',
    'undefined',
  ]),
  client('routes and receipts', 'a route needs a right', [
    'net/client-connections',
    '«mayKnowPartition(caller, partition)»',
    'true',
  ]),
  http('need HTTPS', 'metrics need a right', [
    'node/http/http-access',
    "«authorize(caller, { operation: '/metrics' })»",
    'undefined',
  ]),
]
