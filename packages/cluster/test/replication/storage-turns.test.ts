import { expect, test } from 'vitest'
import { StorageThread } from './storage-thread.js'

/** Reports `count` simultaneous writes to the storage. Resolves to true if the storage turn ran before the next turn of the event loop. */
async function isTurnPrompt({ storage, time }: StorageThread, count: number): Promise<boolean> {
  let turns = 0
  for (let write = 0; write < count; write++) storage.noteWrite()
  storage.soon(() => turns++)
  await Promise.resolve()
  const isPrompt = turns === 1
  time.advance(1)
  expect(turns).toBe(1)
  return isPrompt
}

async function promptTurns(thread: StorageThread, rounds: number, writes: number): Promise<number> {
  let count = 0
  for (let round = 0; round < rounds; round++) if (await isTurnPrompt(thread, writes)) count++
  return count
}

test('a steady stream of single writes is flushed without waiting', async () => {
  const thread = new StorageThread()
  expect(await promptTurns(thread, 16, 1)).toBe(0)
  expect(await promptTurns(thread, 100, 1)).toBe(100)
})

test('the storage goes back to batching writes soon after they start arriving together again', async () => {
  const thread = new StorageThread()
  await promptTurns(thread, 16, 1)
  expect(await promptTurns(thread, 128, 2)).toBe(128)
  expect(await promptTurns(thread, 1000, 2)).toBe(0)
})
