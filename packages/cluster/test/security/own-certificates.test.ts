import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { NodeFileSystem } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { type CertificateFiles, COMPARE_MS, OwnCertificateFiles } from '#cluster/security/own-certificates.js'
import type { OwnCertificates } from '#cluster/tls.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { temporaryDirectory } from '../support/temporary.js'
import { OperatorCertificate } from './operator-ca.js'

const DAY_MS = 86_400_000
const fs = new NodeFileSystem()
const lasting = (days: number) => ({ fromMs: 0, toMs: days * DAY_MS })
const root = new OperatorCertificate('Operator CA', lasting(1000))
const node = root.issue('node', lasting(90))

type Texts = { [Field in keyof CertificateFiles]?: string }

function write(texts: Texts, directory = temporaryDirectory()): CertificateFiles {
  for (const [field, text] of Object.entries(texts)) writeFileSync(join(directory, field), text!)
  return Object.fromEntries(Object.keys(texts).map((field) => [field, join(directory, field)]))
}

/** Watches the files on a virtual clock that starts in 1970. */
function watch(texts: Texts) {
  const directory = temporaryDirectory()
  const clock = new VirtualClock()
  const [changes, warnings]: [OwnCertificates[], string[]] = [[], []]
  const { after } = clock
  const watcher = new OwnCertificateFiles({
    machine: { fs, after, dateMs: () => clock.nowMs() },
    files: write(texts, directory),
    onChange: (own) => changes.push(own),
    onWarning: (message) => warnings.push(message),
  })
  /** Advances the clock to `day`, and runs the watcher's next check of the files. */
  const compare = (day = 0): void => {
    clock.moveTo(day * DAY_MS)
    clock.take().action?.()
  }
  return { watcher, clock, changes, warnings, directory, compare }
}

test.each<[RegExp, Texts]>([
  [/--tls-key \(tlsKey\) is missing/, { tlsCert: node.cert }],
  [/--tls-cert \(tlsCert\) is missing/, { tlsKey: node.key }],
  [/\(tlsCert\) .* holds no certificate/, { tlsCert: node.key, tlsKey: node.key }],
  [/\(tlsKey\) .* no usable private key/, { tlsCert: node.cert, tlsKey: node.cert }],
  [/\(tlsKey\) .* does not match/, { tlsCert: root.cert + node.cert, tlsKey: node.key }],
  [/\(tlsCert\) .* damaged in certificate 2/, { tlsCert: node.cert + root.cert.slice(0, 200), tlsKey: node.key }],
  [/\(tlsClientCa\) .* holds no certificate/, { tlsClientCa: '' }],
  [/\(tlsClientCa\) .* damaged in certificate 1/, { tlsClientCa: root.cert.replace('\nM', '\nA') }],
])('unusable files are rejected at startup: %s', (reason, texts) => {
  expect(() => watch(texts)).toThrow(reason)
})

test('one file may hold the key and the certificate', () => {
  const both = node.key + node.cert
  expect(watch({ tlsCert: both, tlsKey: both }).watcher.current).toEqual({ cert: both, key: both })
})

test('nothing is watched if no certificate files are configured', () => {
  const { watcher, clock } = watch({})
  expect([watcher.current, watcher.expiries(), clock.nextMs]).toEqual([undefined, [], Number.POSITIVE_INFINITY])
})

test('a renewed certificate is reported once and ignored while the key is still the old one, and is loaded once the key matches', () => {
  const { watcher, clock, changes, warnings, directory, compare } = watch({ tlsCert: node.cert, tlsKey: node.key })
  const old = watcher.current
  compare()
  expect(clock.nowMs()).toBe(COMPARE_MS)
  const renewed = root.issue('node', lasting(180))
  write({ tlsCert: renewed.cert }, directory)
  compare()
  compare()
  expect(watcher.current).toBe(old)
  expect([changes, warnings]).toEqual([[], [expect.stringMatching(/stay in use: .*does not match/)]])
  write({ tlsKey: renewed.key }, directory)
  compare()
  compare()
  expect(changes).toEqual([{ cert: renewed.cert, key: renewed.key }])
  expect(watcher.current).toBe(changes[0])
  expect(watcher.expiries()).toEqual([{ file: 'cert', seconds: (180 * DAY_MS - clock.nowMs()) / 1000 }])
  watcher.close()
  compare()
  expect(clock.nextMs).toBe(Number.POSITIVE_INFINITY)
})

test('a file is reported each time it goes missing', () => {
  const { watcher, changes, warnings, directory, compare } = watch({ tlsClientCa: root.cert })
  for (const count of [1, 2]) {
    rmSync(join(directory, 'tlsClientCa'))
    compare()
    compare()
    expect(warnings).toEqual(Array(count).fill(expect.stringContaining('ENOENT')))
    write({ tlsClientCa: root.cert }, directory)
    compare()
  }
  expect([watcher.current, changes]).toEqual([{ clientCa: root.cert }, []])
})

test('daily warnings begin 14 days before the earliest expiry of any certificate in a file', () => {
  const middle = root.issue('Intermediate', { ...lasting(80), isCa: true })
  const { cert, key } = middle.issue('node', lasting(90))
  const { watcher, warnings, compare } = watch({ tlsCert: cert + middle.cert, tlsKey: key, tlsClientCa: root.cert })
  expect(watcher.expiries()).toEqual([
    { file: 'cert', seconds: 80 * 86_400 },
    { file: 'client-ca', seconds: 1000 * 86_400 },
  ])
  for (const day of [65, 66, 66.5, 81]) compare(day)
  expect(warnings).toEqual([
    expect.stringMatching(/tlsCert expires at 1970-03-22/),
    expect.stringMatching(/tlsCert expired at/),
  ])
  expect(watcher.expiries()[0].seconds).toBe(-86_400)
})

test('a short-lived certificate causes warnings only in the last fifth of its lifetime', () => {
  const { cert, key } = root.issue('node', lasting(5))
  const { warnings, compare } = watch({ tlsCert: cert, tlsKey: key })
  compare(3.9)
  expect(warnings).toEqual([])
  compare(4)
  expect(warnings).toHaveLength(1)
})
