import { expect, test, vi } from 'vitest'
import { awaitBatches } from '#actors/log/forward/marked-appends.js'

function waitFor(isStart: boolean) {
  const batch = Promise.withResolvers<void>()
  const cancel = vi.fn()
  const after = vi.fn((_ms: number, _action: () => void) => ({ cancel }))
  const waiting = awaitBatches({ number: 1, isStart, known: [0] }, [undefined, batch.promise], { after })
  return { batch, cancel, after, waiting }
}

test('a read that stops at the ends gives up on a later append that is held up', async () => {
  const { after, waiting } = waitFor(false)
  const [[ms, action]] = after.mock.calls
  expect(ms).toBe(2000)
  action()
  await waiting
})

test('an acknowledgement ends the wait, and its timer', async () => {
  const { batch, cancel, waiting } = waitFor(false)
  batch.resolve()
  await waiting
  expect(cancel).toHaveBeenCalled()
})

test('a read that starts at the ends waits without a limit, so as not to skip the append', async () => {
  const { batch, after, waiting } = waitFor(true)
  expect(after).not.toHaveBeenCalled()
  batch.resolve()
  await waiting
})
