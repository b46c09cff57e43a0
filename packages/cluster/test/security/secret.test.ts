import { chmodSync, lstatSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { NodeFileSystem } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { caKeyOf, keyIdOf, makeSecret, parseSecrets, readSecrets, SECRETS_MAX } from '#cluster/security/secret.js'
import { addSecret, createSecretFile } from '#cluster/security/secret-file.js'
import {
  checkToken,
  hashToken,
  isSameHash,
  makeToken,
  parseToken,
  readToken,
  scramKeysOf,
  secretTokenOf,
  TOKEN_LENGTH_MAX,
} from '#cluster/security/token.js'
import { temporaryDirectory } from '../support/temporary.js'

const fs = new NodeFileSystem()
const secret = makeSecret()
const caKey = caKeyOf(secret)
const token = makeToken('billing', caKey)
const isPosix = process.platform !== 'win32'

/** Expects the action to throw an error that exposes neither the secret nor the token. */
function expectRefusal(action: () => unknown, reason: RegExp): void {
  let error: unknown
  try {
    action()
  } catch (thrown) {
    error = thrown
  }
  expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringMatching(reason) })
  for (const hidden of [secret, token]) expect(inspect(error)).not.toContain(hidden.slice(-30, -10))
}

describe('a secret', () => {
  test('may have several lines, with any line endings and a byte order mark', () => {
    const other = makeSecret()
    expect(parseSecrets(`\ufeff${secret}\r\n\n  ${other} \n${secret}`)).toEqual([secret, other])
  })

  test.each([
    [/is empty/, ' \n'],
    [/invalid in line 2/, `${secret}\nshort`],
    [/invalid in line 1/, `${secret} ${secret}`],
    [/invalid in line 1/, secret.repeat(6)],
    [/has a token in line 1/, token],
    [/more than 8 lines/, Array.from({ length: 9 }, (_, index) => secret + index).join('\n')],
    [/longer than 4096/, secret + '\n'.repeat(4096)],
  ])('is rejected without being echoed if invalid: %s', (reason, text) =>
    expectRefusal(() => parseSecrets(text), reason),
  )

  test('derives the same keys in every release', () => {
    const known = 'x'.repeat(32)
    // Computed with Python's hmac and hashlib, and `openssl ec`.
    expect(caKeyOf(known)).toBe('AmfoRlWBUuQJnbz_HtiXBFyGauw108a9Dal5YxF2Hetp')
    expect(keyIdOf(caKeyOf(known))).toBe('83dc889a47d1555a')
    expect(hashToken(secretTokenOf(known))).toBe('e66f7221c6303ab15d07765e4c3e0f4f71367b0d61ff1c0f99bcc7248bca841a')
  })
})

describe('a secret file', () => {
  test('is accessible only to its owner, and is never overwritten', () => {
    const path = join(temporaryDirectory(), 'secret')
    const keyId = createSecretFile(path)
    expectRefusal(() => createSecretFile(path), /it exists/)
    expect(readSecrets(fs, path).map(caKeyOf).map(keyIdOf)).toEqual([keyId])
    if (isPosix) expect(statSync(path).mode & 0o777).toBe(0o600)
    expectRefusal(() => createSecretFile(join(`${path}-missing`, 'secret')), /ENOENT/)
  })

  test('accepts new lines at the top, up to the limit', () => {
    const directory = temporaryDirectory()
    const path = join(directory, 'secret')
    const keyIds = [createSecretFile(path)]
    while (keyIds.length < SECRETS_MAX) keyIds.unshift(addSecret(path))
    expectRefusal(() => addSecret(path), /8 lines already/)
    expect(readSecrets(fs, path).map(caKeyOf).map(keyIdOf)).toEqual(keyIds)
    expect(readdirSync(directory)).toEqual(['secret'])
  })

  test.runIf(isPosix)('keeps its mode and its symlink when a line is added', () => {
    const directory = temporaryDirectory()
    const [path, link] = [join(directory, 'secret'), join(directory, 'link')]
    writeFileSync(path, secret)
    chmodSync(path, 0o640)
    symlinkSync(path, link)
    addSecret(link)
    expect([statSync(path).mode & 0o777, lstatSync(link).isSymbolicLink()]).toEqual([0o640, true])
    expect(readFileSync(path, 'utf8').split('\n')[1]).toBe(secret)
  })

  test("has a size limit, and a credential that is mistakenly passed as the file's path is not echoed", () => {
    const path = join(temporaryDirectory(), 'secret')
    expectRefusal(() => readSecrets(fs, path), /secret: ENOENT/)
    writeFileSync(path, secret.repeat(100))
    expectRefusal(() => readSecrets(fs, path), /larger than 4096 bytes/)
    expectRefusal(() => readSecrets(fs, secret), /path not shown/)
    expectRefusal(() => readToken(fs, token), /path not shown/)
  })
})

describe('a token', () => {
  test('carries its name and the key of the CA', () => {
    expect(parseToken(token)).toEqual({ name: 'billing', caKey })
    expect(parseToken(secretTokenOf(secret))).toEqual({ name: 'secret', caKey })
    expect(makeToken('billing', caKey)).not.toBe(token)
    expect(makeToken('n'.repeat(64), caKey)).toHaveLength(TOKEN_LENGTH_MAX)
    const path = join(temporaryDirectory(), 'token')
    writeFileSync(path, `${token}\r\n`)
    expect(readToken(fs, path)).toEqual({ token, name: 'billing', caKey })
  })

  test.each(['', 'a.b', 'a b', 'a/b', '-a', 'ä', 'a\n', 'n'.repeat(65)])('cannot be named %j', (name) => {
    expectRefusal(() => makeToken(name, caKey), /a token's name/)
    expect(parseToken(token.replace('billing', name))).toBeUndefined()
  })

  test('is rejected if it is malformed', () => {
    for (const other of [undefined, 7, [token], `${token}\n`, `${token}A`, token.slice(0, -1), token.replace('1', '2')])
      expect(parseToken(other)).toBeUndefined()
    expectRefusal(() => checkToken(token.slice(0, -1)), /is malformed/)
    expectRefusal(() => checkToken(token.replace(caKey, 'B'.repeat(44))), /is malformed/)
    expectRefusal(() => checkToken(secret), /holds a cluster's secret; .* --secret-file/)
  })

  test('is recognised by its hash', () => {
    const hash = hashToken(token)
    const others = [hash, hashToken(`${token}A`), '']
    expect(others.map((other) => isSameHash(hash, other))).toEqual([true, false, false])
  })

  test('derives the SCRAM keys of the example in RFC 7677', () => {
    const salt = 'W22ZaJ0SNY7soEsUEjb6gQ=='
    const keysOf = (hash: 'sha256' | 'sha512') => scramKeysOf('pencil', hash, Buffer.from(salt, 'base64'))
    // Computed with Python's hmac and hashlib.
    expect(keysOf('sha256')).toEqual({
      salt,
      iterations: 4096,
      storedKey: 'WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=',
      serverKey: 'wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=',
    })
    expect(keysOf('sha512')).toEqual({
      salt,
      iterations: 4096,
      storedKey: '6AAub3065EYRmyFpM2RNwqK+eGnrkYuEWbXn19LsEmBqzu8QaCXNc1FwpnX9NhH2hK/60dzj9DoO5DvVkOHbvg==',
      serverKey: 'jZHbYjC1aHh0/hKbxyBuGFjDrgjgKTT1esA7awWiKcRZ0o/0b1yWEebBeSVkkCFewf91nLDfKF24mvD5nmE6rA==',
    })
  })
})

test('a token file that is a pipe is rejected with an explanation', () => {
  const read = (): never => {
    throw Object.assign(new Error('invalid seek'), { code: 'ESPIPE' })
  }
  const pipes = { open: () => ({ read, close() {} }) }
  expect(() => readToken(pipes as never, '/dev/fd/63')).toThrow(/it is a pipe.*use a regular file/)
})
