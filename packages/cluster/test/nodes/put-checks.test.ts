import { expect, test } from 'vitest'
import type { Catalog } from '#cluster/metadata/catalog.js'
import { checkPut } from '#cluster/node/api/validation.js'

const PAYLOADS = {
  json: (levels: number) => Buffer.from('['.repeat(levels) + ']'.repeat(levels)),
  msgpack: (levels: number) => Buffer.concat([Buffer.alloc(levels - 1, 0x91), Buffer.of(0x80)]),
}

test.each(['json', 'msgpack'] as const)('a PUT to a %s topic may be nested 500 levels deep, and no more', (codec) => {
  const catalog = {
    topics: new Map([['posts', { settings: { codec } }]]),
    configOf: () => ({ name: 'posts', codec, owner: null }),
  }
  const put = (levels: number) => () => checkPut(catalog as unknown as Catalog, 'posts', PAYLOADS[codec](levels))
  expect(put(500)).not.toThrow()
  expect(put(501)).toThrow('nested more than 500 levels')
  expect(put(1_000_000)).toThrow('INVALID_ARGUMENT')
})
