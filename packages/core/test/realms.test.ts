import { readdirSync, readFileSync } from 'node:fs'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { isDeepEqual } from '#core/realms.js'

const VALUES = [
  '({ a: [1, { b: null }] })',
  '({ a: [1, { b: undefined }] })',
  '({ a: [1, { c: undefined }] })',
  '({ a: [1, {}] })',
  '({})',
  '[]',
  '[1]',
  'NaN',
  'new Date(1)',
  'new Date(2)',
  'Uint8Array.of(1)',
  'Uint8Array.of(2)',
  'new Map([[{ k: 1 }, 1], [2, [2]]])',
  'new Map([[{ k: 1 }, 1], [2, [3]]])',
  'new Set([{}, {}, []])',
  'new Set([{}, [], []])',
]

test('a value is deeply equal to the same value from another realm, and to no other value', () => {
  for (const one of VALUES)
    for (const other of VALUES)
      expect(isDeepEqual(runInNewContext(one), runInNewContext(other)), `${one}, ${other}`).toBe(one === other)
  expect(isDeepEqual(new Set([1, { a: 1 }]), new Set([{ a: 1 }, 1]))).toBe(true)
})

test('the library uses realm-dependent checks only as fast paths before realm-independent ones', () => {
  const dependent =
    /instanceof[ (](Object|Function|Promise|Date|Map|Set|RegExp|URL|AbortSignal|Buffer|DataView|\w*Array(Buffer)?|(Range|Syntax|Type|Aggregate)?Error)\b|isDeepStrictEqual\(/
  const found = ['core', 'actors', 'ingest', 'store', 'kafka', 'cluster'].flatMap((name) => {
    const folder = new URL(`../../${name}/src/`, import.meta.url)
    return readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts') && dependent.test(readFileSync(new URL(file, folder), 'utf8')))
      .map((file) => `${name}/${file}`)
  })
  expect(found.sort()).toEqual([
    'actors/log/values/msgpack.ts',
    'actors/runtime/transfer.ts',
    'actors/system/transport/message-encoder.ts',
    'core/is-error.ts',
    'core/realms.ts',
  ])
})
