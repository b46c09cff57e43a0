import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('the word counts match those of the source text', async () => {
  const stdout = await outputOf(import.meta.url)
  const docs = new URL('../../docs/guide/', import.meta.url)
  const texts = readdirSync(docs)
    .filter((name) => name.endsWith('.md'))
    .map((name) => readFileSync(new URL(name, docs), 'utf8'))
  const words = texts.flatMap((text) => text.toLowerCase().match(/[a-z][a-z'-]*/g) ?? [])
  expect(stdout).toContain(`${(20 * words.length).toLocaleString('en')} words`)
  expect(stdout).toContain(`${new Set(words).size.toLocaleString('en')} different ones`)
  expect(stdout).toMatch(/most often: the [\d,]+/)
})
