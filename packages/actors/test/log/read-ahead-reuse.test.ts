import { expect, test, vi } from 'vitest'
import { fillAhead, ReadAhead } from '#actors/log/pool/read-ahead.js'
import { WindowStore } from '#actors/log/pool/window-store.js'

test('a reader that has passed its windows another way keeps its ring, and gets none of them', async () => {
  const store = new WindowStore()
  const takeRing = vi.spyOn(store, 'takeRing')
  const ahead = new ReadAhead(store, async (ring, start) =>
    fillAhead(ring, start, (from) => ({ bytes: from === start ? 8 : 0, next: { ...from, offset: from.offset + 1 } })),
  )
  for (const offset of [0, 10, 20]) {
    ahead.start({ baseOffset: 0, position: 0, offset }, 100)
    await new Promise(setImmediate)
  }
  expect(takeRing).toHaveBeenCalledOnce()
  const ring = takeRing.mock.results[0].value
  expect([ring.ready, ring.take().next.offset]).toEqual([1, 21])
  ahead.close(true)
})
