import { execFileSync, spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import {
  caCertificateOf,
  checkTlsNames,
  makeNodeCertificate,
  serverNameOf,
  trustAnchorOf,
} from '#cluster/security/certificates.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { temporaryDirectory } from '../support/temporary.js'

const secret = makeSecret()
const caKey = caKeyOf(secret)
const HOSTS = ['node-1.example.com', '10.1.2.3', '2001:db8::7']

function writeFiles(): string {
  const directory = temporaryDirectory()
  const { cert, key } = makeNodeCertificate(secret, HOSTS)
  const files = { ca: caCertificateOf(secret), foreign: caCertificateOf(makeSecret()), cert, key }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  return directory
}

test("a node's certificate lists its CA name, the loopback addresses and its hosts, and never expires", () => {
  const hosts = [...HOSTS, '[fe80::]', '::ffff:1.2.3.4', '*.Bücher.example.', 'localhost', 'not a host']
  const certificate = new X509Certificate(makeNodeCertificate(secret, hosts).cert)
  expect(certificate.subjectAltName!.split(', ')).toEqual([
    `DNS:${serverNameOf(caKey)}`,
    'DNS:localhost',
    'IP Address:127.0.0.1',
    'IP Address:0:0:0:0:0:0:0:1',
    'DNS:node-1.example.com',
    'IP Address:10.1.2.3',
    'IP Address:2001:DB8:0:0:0:0:0:7',
    'IP Address:FE80:0:0:0:0:0:0:0',
    'IP Address:0:0:0:0:0:FFFF:102:304',
    'DNS:*.xn--bcher-kva.example',
  ])
  expect([certificate.ca, certificate.validFrom, certificate.validTo]).toEqual([
    false,
    'Jan  1 00:00:00 1970 GMT',
    'Dec 31 23:59:59 9999 GMT',
  ])
})

test("both the printed CA and a token's trust anchor verify a node's certificate", () => {
  const node = new X509Certificate(makeNodeCertificate(secret, []).cert)
  for (const pem of [caCertificateOf(secret), trustAnchorOf(caKey)]) {
    const ca = new X509Certificate(pem)
    expect([ca.ca, node.checkIssued(ca), node.verify(ca.publicKey)]).toEqual([true, true, true])
  }
})

test('a certificate can hold the maximum number of names at their maximum length', () => {
  const names = Array.from({ length: 64 }, (_, index) => `${`${'a'.repeat(60)}.`.repeat(4)}n${index}`)
  checkTlsNames(names)
  expect(new X509Certificate(makeNodeCertificate(secret, names).cert).checkHost(names[63])).toBe(names[63])
  expect(() => checkTlsNames([...names, 'one-more'])).toThrow(/at most 64/)
})

test.each(['', 'a b', 'host:6000', 'https://host', 'host/path', 'a..b', 'a.*.b', '300.1.1.1', 'a'.repeat(64)])(
  '%j is not a valid TLS name',
  (name) => {
    expect(() => checkTlsNames([name])).toThrow(/INVALID_ARGUMENT: --tls-name \(tlsName\)/)
  },
)

test('openssl verifies the certificates in strict mode', ({ skip }) => {
  skip(!spawnSync('openssl', ['version']).stdout?.includes('OpenSSL'), 'the openssl program is not installed')
  const cwd = writeFiles()
  const verify = (...args: string[]): number | null =>
    spawnSync('openssl', ['verify', '-x509_strict', '-check_ss_sig', '-auth_level', '3', ...args, 'cert'], { cwd })
      .status
  expect(verify('-CAfile', 'ca', '-purpose', 'sslserver', '-verify_hostname', HOSTS[0])).toBe(0)
  expect(verify('-CAfile', 'ca', '-purpose', 'sslclient', '-verify_ip', HOSTS[2])).toBe(0)
  expect(verify('-CAfile', 'foreign')).not.toBe(0)
})

const PYTHON_HANDSHAKES = `
import ssl, sys
def handshake(ca, host):
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain('cert', 'key')
    client = ssl.create_default_context(cafile=ca)
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [client.wrap_bio(down, up, server_hostname=host), server.wrap_bio(up, down, server_side=True)]
    for end in ends * 2:
        try: end.do_handshake()
        except ssl.SSLWantReadError: pass
        except ssl.SSLCertVerificationError: return 'refused'
    return 'accepted' if ends[0].getpeercert() else 'unfinished'
print(*[handshake('ca', host) for host in sys.argv[1:]], handshake('foreign', 'localhost'))
`

test('Python verifies the certificates in strict mode', ({ skip }) => {
  skip(spawnSync('python3', ['-c', 'import ssl']).status !== 0, 'python3 with its ssl module is not installed')
  const args = ['-c', PYTHON_HANDSHAKES, ...HOSTS, 'other.example.com']
  const printed = execFileSync('python3', args, { cwd: writeFiles(), encoding: 'utf8' })
  expect(printed.trim()).toBe('accepted accepted accepted refused refused')
})
