// The rules of TLS and certificates. The simulation has no certificates, so tests on real sockets find them.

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
  inOpenssl('CN is its identity', 'only a verified certificate counts', [TLS, '«socket.authorized» ?', 'true']),
  inOpenssl('signature makes a node', "a client's certificate is no node's", [
    TLS,
    '«certificate.verify(publicKey)»',
    'true',
  ]),
  inOpenssl('no session is resumed', 'no session is resumed', [TLS, '«constants.SSL_OP_NO_TICKET»', '0']),
  inFiles('half-renewed pair', 'a fault in the files is reported once', [
    'security/own-certificates',
    '«message !== this.#reported»',
    'true',
  ]),
]
