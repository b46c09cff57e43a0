// Builds the certificates of the CA that is derived from a secret (X.509 v3, P-256). The CA signs only for nodes. Nothing expires.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  ECDH,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto'
import { domainToASCII } from 'node:url'
import { WalrusError } from '@walrus-log/core'
import * as der from './der.js'
import { bothNames } from './option-names.js'
import { caKeyOf, caScalarOf, keyIdOf } from './secret.js'

const OID = {
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  commonName: '2.5.4.3',
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
}
export const DERIVED_DOMAIN = '.walrus.invalid'
export const TLS_NAMES_MAX = 64
const LOOPBACK = ['localhost', '127.0.0.1', '::1']
const HOST_NAME = /^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$/
const IPV4 = /^\d+\.\d+\.\d+\.\d+$/

/** A private key and its certificate, both in PEM format. */
export interface KeyPair {
  cert: string
  key: string
}

/** The server name that a client with a token or the secret requests, whatever address it dials. */
export const serverNameOf = (caKey: string): string => keyIdOf(caKey) + DERIVED_DOMAIN

function jwkOf(caKey: string): { kty: string; crv: string; x: string; y: string } {
  const point = ECDH.convertKey(caKey, 'prime256v1', 'base64url', undefined, 'uncompressed') as Buffer
  return { kty: 'EC', crv: 'P-256', x: point.toString('base64url', 1, 33), y: point.toString('base64url', 33) }
}

export const caPublicKeyOf = (caKey: string): KeyObject => createPublicKey({ format: 'jwk', key: jwkOf(caKey) })

function signerOf(secret: string): (body: Buffer) => Buffer {
  const key = { ...jwkOf(caKeyOf(secret)), d: caScalarOf(secret).toString('base64url') }
  return (body) => sign('sha256', body, createPrivateKey({ format: 'jwk', key }))
}

/** Returns the CA certificate as PEM, for other programs. Each call gives a different signature, but the results are interchangeable. */
export const caCertificateOf = (secret: string): string => authority(caKeyOf(secret), signerOf(secret))

/** The CA as PEM, built from its public key alone. The signature is a placeholder, because OpenSSL does not verify a trust anchor's signature. */
export const trustAnchorOf = (caKey: string): string =>
  authority(caKey, () => der.sequence(der.integer(1), der.integer(1)))

function authority(caKey: string, signer: (body: Buffer) => Buffer): string {
  const publicKey = spkiOf(caPublicKeyOf(caKey))
  const serial = digestOf(publicKey)
  return certificate({ caKey, subject: caNameOf(caKey), publicKey, serial, signer }, [
    // Path length 0: no intermediate CAs.
    extension(OID.basicConstraints, der.sequence(der.TRUE, der.integer(0)), true),
    // Key usage: keyCertSign and cRLSign.
    extension(OID.keyUsage, der.bitString(Buffer.of(0x06), 1), true),
  ])
}

/** Generates a key and a certificate for use as both server and client. Hosts that are not valid certificate names are skipped. */
export function makeNodeCertificate(secret: string, hosts: readonly string[]): KeyPair {
  const caKey = caKeyOf(secret)
  const { publicKey, privateKey } = generateKeyPairSync('ec', {
    namedCurve: 'P-256',
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  })
  const names = [...new Set([serverNameOf(caKey), ...LOOPBACK, ...hosts])].flatMap((host) => altNameOf(host) ?? [])
  const cert = certificate(
    { caKey, subject: 'Walrus node', publicKey, serial: randomBytes(16), signer: signerOf(secret) },
    [
      extension(OID.basicConstraints, der.sequence(), true),
      // Key usage: digitalSignature.
      extension(OID.keyUsage, der.bitString(Buffer.of(0x80), 7), true),
      extension(OID.extendedKeyUsage, der.sequence(der.objectId(OID.serverAuth), der.objectId(OID.clientAuth))),
      extension(OID.subjectAltName, der.sequence(...names)),
    ],
  )
  return { cert, key: privateKey }
}

/** Throws unless all these names are valid in a certificate. */
export function checkTlsNames(names: readonly string[], field = 'tlsName'): void {
  const invalid = names.find((name) => altNameOf(name) === undefined)
  if (invalid === undefined && names.length <= TLS_NAMES_MAX) return
  const message =
    invalid === undefined
      ? `${bothNames(field)} takes at most ${TLS_NAMES_MAX} names; use a wildcard such as *.example.com`
      : `${bothNames(field)} ${JSON.stringify(invalid)} is neither a host name nor an IP address; give it without a scheme or port`
  throw new WalrusError('INVALID_ARGUMENT', message, { field })
}

function altNameOf(host: string): Buffer | undefined {
  if (/[/?#\\]/.test(host)) return undefined
  // `domainToASCII` also normalises IP addresses, and returns '' for invalid input.
  const name = domainToASCII(host.includes(':') && !host.startsWith('[') ? `[${host}]` : host).replace(/\.$/, '')
  if (name.startsWith('[')) return der.implicit(7, ipv6Bytes(name.slice(1, -1)))
  if (IPV4.test(name)) return der.implicit(7, Buffer.from(name.split('.').map(Number)))
  return name.length <= 253 && HOST_NAME.test(name) ? der.implicit(2, Buffer.from(name)) : undefined
}

function ipv6Bytes(address: string): Buffer {
  const [head, tail = ''] = address.split('::').map((half) =>
    half
      .split(':')
      .map((group) => group.padStart(4, '0'))
      .join(''),
  )
  return Buffer.from(head + tail.padStart(32 - head.length, '0'), 'hex')
}

interface Fields {
  caKey: string
  subject: string
  /** Encoded as SubjectPublicKeyInfo. */
  publicKey: Buffer
  serial: Buffer
  signer: (body: Buffer) => Buffer
}

function certificate({ caKey, subject, publicKey, serial, signer }: Fields, extensions: Buffer[]): string {
  const algorithm = der.sequence(der.objectId(OID.ecdsaWithSha256))
  const keyIds = [
    extension(OID.subjectKeyId, der.octetString(digestOf(publicKey))),
    extension(OID.authorityKeyId, der.sequence(der.implicit(0, digestOf(spkiOf(caPublicKeyOf(caKey)))))),
  ]
  const body = der.sequence(
    der.explicit(0, der.integer(2)),
    der.integer(1, ...serial),
    algorithm,
    distinguishedName(caNameOf(caKey)),
    // RFC 5280 reserves this end date for "no expiry".
    der.sequence(der.utcTime('700101000000Z'), der.generalizedTime('99991231235959Z')),
    distinguishedName(subject),
    publicKey,
    der.explicit(3, der.sequence(...extensions, ...keyIds)),
  )
  const text = der.sequence(body, algorithm, der.bitString(signer(body))).toString('base64')
  return `-----BEGIN CERTIFICATE-----\n${text.replace(/.{1,64}/g, '$&\n')}-----END CERTIFICATE-----\n`
}

const caNameOf = (caKey: string): string => `Walrus CA ${keyIdOf(caKey)}`
const spkiOf = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' })
const digestOf = (publicKey: Buffer): Buffer => createHash('sha256').update(publicKey).digest().subarray(0, 16)

const distinguishedName = (name: string): Buffer =>
  der.sequence(der.set(der.sequence(der.objectId(OID.commonName), der.utf8String(name))))

const extension = (id: string, value: Buffer, isCritical = false): Buffer =>
  der.sequence(der.objectId(id), ...(isCritical ? [der.TRUE] : []), der.octetString(value))
