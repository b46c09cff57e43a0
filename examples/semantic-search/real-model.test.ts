// Installs the example's library from npm, and downloads its model from Hugging Face.
import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { copied } from '../support/copied.js'
import { Indexer } from '../support/indexer.js'

const BACKLOG = 300
const FILLER = 'The quarterly report lists the invoices that are still unpaid. '.repeat(30)

test('the real model finds documents by meaning, and SIGTERM during a backlog ends cleanly', {
  timeout: 600_000,
}, async () => {
  const copy = copied(import.meta.url)
  // This would be a link to the packages that a developer has installed in the example's folder.
  rmSync(join(copy, 'node_modules'), { force: true })
  await promisify(execFile)('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: copy })
  const indexer = new Indexer(copy)
  const first = await indexer.start()
  await first.put('walrus', { text: 'A large marine mammal with tusks' })
  await first.put('bread', { text: 'Knead the dough and bake it for an hour' })
  await first.put('poison', { body: 'This document has no text' })
  expect(await first.indexed()).toMatchObject([{ id: 'poison' }])
  expect(await indexer.search('an arctic animal')).toEqual(['walrus', 'bread'])

  await first.delete('walrus')
  await Promise.all(Array.from({ length: BACKLOG }, (_, number) => first.put(`report-${number}`, { text: FILLER })))
  expect(await first.stop('SIGTERM')).toEqual([0, null])
  expect(first.output.stderr).toBe('')
  expect(await indexer.backlog()).toBeGreaterThan(0)

  const second = await indexer.start()
  expect(await second.indexed()).toMatchObject([{ id: 'poison' }])
  expect(Object.keys(indexer.vectors())).toHaveLength(BACKLOG + 1)
  expect(await indexer.search('an arctic animal')).not.toContain('walrus')
  expect((await indexer.search('a recipe for a loaf'))[0]).toBe('bread')
  expect(await second.stop('SIGTERM')).toEqual([0, null])
})
