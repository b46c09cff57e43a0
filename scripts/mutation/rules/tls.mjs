// Mutation rules for TLS and certificates. The simulation has no certificates, so their tests use real sockets.

import { foundIn } from './world-rule.mjs'

const inContract = foundIn('security/tls', 'tls: ')
const inOpenssl = foundIn('security/openssl-tls', 'tls: ')
const inFiles = foundIn('security/own-certificates', 'tls: ')
const TLS = 'openssl-tls'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const TLS_RULES = [
  inContract('another secret is untrusted', 'a dialler verifies the node', [
    TLS,
    'rejectUnauthorized: «true»',
    'false',
  ]),
  inContract('any line of the secret', 'the certificate is chosen by name', [
    TLS,
    '«contexts.get(name) ?? first»',
    'first',
  ]),
  inOpenssl('CN is its identity', 'only a verified certificate is trusted', [TLS, '«socket.authorized» ?', 'true']),
  inOpenssl('signed by the derived CA', "a client's certificate does not identify a node", [
    TLS,
    '«certificate.verify(publicKey)»',
    'true',
  ]),
  inOpenssl('sessions are not resumed', 'sessions are not resumed', [TLS, '«constants.SSL_OP_NO_TICKET»', '0']),
  inFiles('renewed certificate is reported', 'a problem with the certificate files is reported once', [
    'security/own-certificates',
    '«message !== this.#reported»',
    'true',
  ]),
]
