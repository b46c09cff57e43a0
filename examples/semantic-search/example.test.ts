import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { copied } from '../support/copied.js'
import { Indexer } from '../support/indexer.js'

const WORDS = ['walrus', 'bread', 'train', 'crash', 'wait']

/**
 * Replaces the model with one that counts `WORDS`, and gives each the weight `scale`. It kills its process at the word `crashesAt`. At the word
 * "wait" it creates the file `waiting`, and continues once the file `go` exists.
 */
function installModel(copy: string, { scale = 1, crashesAt = 'nothing' } = {}): void {
  const source = `
    import { existsSync, writeFileSync } from 'node:fs'
    import { setTimeout } from 'node:timers/promises'

    export async function embed(texts) {
      const all = texts.map((text) => text.split(' '))
      if (all.flat().includes('${crashesAt}')) process.kill(process.pid, 'SIGKILL')
      while (all.flat().includes('wait') && !existsSync('go')) await setTimeout(10, writeFileSync('waiting', ''))
      const count = (words, word) => ${scale} * words.filter((each) => each === word).length
      return all.map((words) => Float32Array.from(${JSON.stringify(WORDS)}, (word) => count(words, word)))
    }`
  writeFileSync(join(copy, 'model.js'), source)
}

const vectorOf = (word: string, scale = 1) => WORDS.map((each) => (each === word ? scale : 0))

test('poison documents fail alone, and a redrive indexes only those that are still current', async () => {
  const copy = copied(import.meta.url)
  const indexer = new Indexer(copy)
  installModel(copy, { crashesAt: 'crash' })
  const broken = await indexer.start()
  await Promise.all([
    broken.put('walrus', { text: 'a walrus' }),
    broken.put('current', { text: 'a crash' }),
    broken.put('bread', { text: 'some bread' }),
    broken.put('replaced', { body: 'no text' }),
    broken.put('deleted', { body: 'no text' }),
  ])
  const failed = await broken.indexed()
  expect(Object.fromEntries(failed.map(({ id, error }) => [id, error]))).toEqual({
    current: expect.stringContaining('HANDLER_CRASHED'),
    replaced: expect.stringContaining('TypeError'),
    deleted: expect.stringContaining('TypeError'),
  })
  await Promise.all([broken.put('replaced', { text: 'a train' }), broken.delete('deleted'), broken.delete('bread')])
  expect((await broken.request('/docs/cut', { method: 'PUT', body: '{"text' })).status).toBe(400)
  expect(await broken.indexed()).toHaveLength(3)
  const healthy = { walrus: vectorOf('walrus'), replaced: vectorOf('train') }
  expect(indexer.vectors()).toEqual(healthy)
  expect(await broken.stop('SIGTERM')).toEqual([0, null])

  installModel(copy)
  const fixed = await indexer.start('--redrive')
  expect(fixed.output.lines[0]).toBe('{ redriven: 1, skipped: 0, superseded: 2 }')
  expect((await fixed.indexed()).map(({ id }) => id).sort()).toEqual(['deleted', 'replaced'])
  expect(indexer.vectors()).toEqual({ ...healthy, current: vectorOf('crash') })
  expect((await indexer.search('the next train'))[0]).toBe('replaced')
})

test('a re-index continues after a kill, and never shows an old version or a deleted document', async () => {
  const copy = copied(import.meta.url)
  const indexer = new Indexer(copy)
  installModel(copy)
  const first = await indexer.start()
  await first.put('changed', { text: 'bread' })
  await first.put('deleted', { text: 'bread' })
  await first.put('kept', { text: 'walrus' })
  await first.put('changed', { text: 'wait' })
  await first.put('deleted', { text: 'wait' })
  await first.delete('deleted')
  writeFileSync(join(copy, 'go'), '')
  await first.indexed()
  await first.stop('SIGTERM')

  rmSync(join(copy, 'go'))
  installModel(copy, { scale: 2 })
  const halfway = await indexer.start('--reindex')
  await expect.poll(() => indexer.vectors()['kept']).toEqual(vectorOf('walrus', 2))
  expect(indexer.vectors()).toEqual({ changed: vectorOf('wait'), kept: vectorOf('walrus', 2) })
  await halfway.stop('SIGKILL')

  writeFileSync(join(copy, 'go'), '')
  const last = await indexer.start()
  expect(await last.indexed()).toEqual([])
  expect(indexer.vectors()).toEqual({ changed: vectorOf('wait', 2), kept: vectorOf('walrus', 2) })
})

test('SIGTERM during a backlog lets the running calls finish, and the next start indexes the rest', async () => {
  const copy = copied(import.meta.url)
  const indexer = new Indexer(copy)
  installModel(copy)
  const first = await indexer.start()
  const ids = Array.from({ length: 200 }, (_, number) => `doc-${number}`)
  await Promise.all(ids.map((id) => first.put(id, { text: 'wait' })))
  await expect.poll(() => existsSync(join(copy, 'waiting'))).toBe(true)
  const stopped = first.stop('SIGTERM')
  // The service stops listening as it begins to drain.
  await expect.poll(() => first.request('/').catch(() => 'refused')).toBe('refused')
  writeFileSync(join(copy, 'go'), '')
  expect(await stopped).toEqual([0, null])
  expect(first.output.stderr).toBe('')
  const left = await indexer.backlog()
  expect(left).toBeGreaterThan(0)
  expect(left).toBeLessThan(ids.length)

  expect(await (await indexer.start()).indexed()).toEqual([])
  expect(indexer.vectors()).toEqual(Object.fromEntries(ids.map((id) => [id, vectorOf('wait')])))
})

test('the program has at most 120 lines', () => {
  const files = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.js'))
  const text = files.map((name) => readFileSync(join(import.meta.dirname, name), 'utf8')).join('')
  expect(text.trimEnd().split('\n').length).toBeLessThanOrEqual(120)
})
