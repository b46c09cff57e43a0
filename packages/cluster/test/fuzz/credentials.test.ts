import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { isWalrusError } from '@walrus-log/core'
import { test } from 'vitest'
import { caKeyOf, makeSecret, parseSecrets, SECRETS_MAX } from '#cluster/security/secret.js'
import { checkToken, makeToken, parseToken, TOKEN_LENGTH_MAX } from '#cluster/security/token.js'
import { parseRequest } from '#cluster/text/request.js'
import { below, type Random, randomBytes, randomOf } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import { fuzz } from './fuzz.js'
import { mutateBytes, mutateText, mutateValue } from './mutate.js'

const file = 'credentials'
const anySecret = (random: Random): string => makeSecret((count) => randomBytes(random, count))
const CA_KEY = caKeyOf(anySecret(randomOf(1)))
const NAMES = ['a', 'billing', 'Eu-west_1', 'x'.repeat(64)]
const anyToken = (random: Random): string =>
  makeToken(oneOf(random, NAMES), CA_KEY, (count) => randomBytes(random, count))

/** Asserts that the error is INVALID_ARGUMENT, and leaks no fragment of the credential's random part. */
function requireNoLeak(error: unknown, valid: string): 'refused' {
  assert.ok(isWalrusError(error) && error.code === 'INVALID_ARGUMENT', error as Error)
  const text = inspect(error)
  for (let at = valid.lastIndexOf('.') + 1; at + 8 <= valid.length; at += 4)
    assert.ok(!text.includes(valid.slice(at, at + 8)), error)
  return 'refused'
}

test('a valid token parses into its parts, and malformed input is rejected', () =>
  fuzz({
    file,
    make(random) {
      const valid = anyToken(random)
      return { valid, changed: mutateValue(random, valid) }
    },
    check({ valid, changed }) {
      assert.deepEqual(checkToken(` ${valid}\r\n`), { token: valid, name: valid.split('.')[1], caKey: CA_KEY })
      const parsed = parseToken(changed)
      if (parsed !== undefined) {
        assert.ok(typeof changed === 'string' && changed.length <= TOKEN_LENGTH_MAX && /^[\w.-]+$/.test(changed))
        assert.deepEqual(changed.split('.').slice(0, -1), ['wtk1', parsed.name, parsed.caKey])
      }
      if (typeof changed !== 'string') return 'no text'
      let checked: ReturnType<typeof checkToken>
      try {
        checked = checkToken(changed)
      } catch (error) {
        return requireNoLeak(error, valid)
      }
      assert.deepEqual(checked, { ...parseToken(changed.trim()), token: changed.trim() })
      return 'a token'
    },
    outcomes: ['no text', 'refused', 'a token'],
  }))

test('a secret file is parsed into its lines, or rejected without leaking them', () =>
  fuzz({
    file,
    make(random) {
      const lines = Array.from({ length: 1 + below(random, SECRETS_MAX) }, () => anySecret(random))
      const valid = lines.join(oneOf(random, ['\n', '\r\n', ' \n\n']))
      return { lines, valid, changed: mutateText(random, valid) }
    },
    check({ lines, valid, changed }) {
      assert.deepEqual(parseSecrets(valid), lines)
      let secrets: string[]
      try {
        secrets = parseSecrets(changed)
      } catch (error) {
        for (const line of lines) requireNoLeak(error, line)
        return 'refused'
      }
      assert.ok(secrets.length >= 1 && secrets.length <= SECRETS_MAX)
      for (const secret of secrets) assert.ok(secret.length >= 32 && changed.includes(secret) && !/\s/.test(secret))
      return 'secrets'
    },
    outcomes: ['refused', 'secrets'],
  }))

test('a text request is parsed correctly, or rejected without being echoed', () =>
  fuzz({
    file,
    make(random) {
      const token = anyToken(random)
      const requests = [`AUTH ${token}`, 'PUT trips grüße  aus Köln', 'FETCH trips 1 20', 'GET trips', 'METRICS']
      return { token, body: mutateBytes(random, Buffer.from(oneOf(random, requests))) }
    },
    check({ token, body }) {
      assert.deepEqual(parseRequest(Buffer.from(`AUTH ${token}\n`)), { operation: 'AUTH', token })
      const request = parseRequest(body)
      if (typeof request === 'string') {
        assert.match(request, /^(invalid utf-8|unknown command|[A-Z]+ requires a [a-z ]+)$/)
        return 'refused'
      }
      const text = body.toString().replace(/\p{White_Space}+$/u, '')
      const [operation, topic, ...rest] = text.split(' ')
      assert.equal(request.operation, operation)
      if ('topic' in request) assert.equal(request.topic, topic)
      if ('payload' in request) assert.equal(Buffer.from(request.payload).toString(), rest.join(' '))
      if ('offset' in request) assert.deepEqual([request.segment, request.offset], rest.map(Number))
      if ('token' in request) assert.equal(Buffer.from(request.token, 'latin1').toString(), text.slice('AUTH '.length))
      return request.operation
    },
    outcomes: ['refused', 'AUTH', 'PUT', 'FETCH', 'GET', 'METRICS'],
  }))
