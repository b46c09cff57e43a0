// The rules of dialling and node links.

import { foundIn } from './world-rule.mjs'

const ofNodes = foundIn('security/secure-links', 'links: ')
const ofClients = foundIn('security/dialling', 'links: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const LINK_RULES = [
  ofNodes('open no node link', 'only a certificate of the derived CA makes a node', [
    'net/link-listener',
    "«peer.kind !== 'node'»",
    'false',
  ]),
  ofNodes('without the secret', 'a plain node is told why it is refused', [
    'net/link-listener',
    '«!takesPlain(this.#options.security())»',
    'false',
  ]),
  ofNodes('were forbidden', 'the settings at the greeting count', [
    'net/link-guard',
    '«!this.allows(connection)»',
    'false',
  ]),
  ofNodes('end at once', 'plain links end when they are forbidden', [
    'net/link-guard',
    ': «takesPlain(security)»',
    'true',
  ]),
  ofNodes('in turn', 'the links of a removed line end', ['net/link-guard', '«caKeyOf(secret) === caKey»', 'true']),
  ofNodes('in turn', 'the line that worked is tried first', ['net/dialler', '«id === preferred»', 'false']),
  ofNodes('has restarted', 'an incarnation that has spoken TLS is not downgraded', [
    'net/link-guard',
    '|| «!isKnown»',
    'true',
  ]),
  ofNodes('has restarted', 'a node may restart without its secret', [
    'net/link-guard',
    '«generation <= secured.generation»',
    'true',
  ]),
  ofNodes('different secrets', 'an untrusted node is no reason to fall back', [
    'net/dialler',
    "«result.failure === 'plain'»",
    'true',
  ]),
  ofNodes('is cut', 'a handshake that is cut is retried', ['net/dialler', "«result.failure === 'lost'»", 'false']),
  ofNodes('finds nobody', 'a plain attempt makes no node look gone', [
    'net/dialler',
    "onClosed = () => onFailed(«'lost'»)",
    "'nobody'",
  ]),
  ofNodes('a final refusal', 'a final refusal needs TLS', ['net/link-guard', '«!hasSecret»', 'true']),
  ofNodes('4 KiB', 'a greeting is short', ['net/link', ', «GREETING_BYTES_MAX»)', 'undefined']),
  ofNodes('4 KiB', 'a link that has greeted is admitted', ['net/links', '«admit()»;', 'undefined']),
  ofClients('without a secret', 'a client falls back only if it may', [
    'net/dialler',
    '&& «proofs.allowPlain»',
    'true',
  ]),
  ofClients('unknown outcome', 'a call that was sent is not denied', [
    'net/calls/single-call',
    'if («isSent»)',
    'false',
  ]),
  ofClients('rarely', 'a refused token is rarely tried', [
    'net/dialler',
    '«this.#machine.nowMs() < denial.untilMs»',
    'false',
  ]),
  ofClients('rarely', 'a renewed token is tried at once', [
    'net/dialler',
    '«peer.denial?.fingerprint !== fingerprintOf(proofs)»',
    'false',
  ]),
]
