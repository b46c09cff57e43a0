import { expect, test } from 'vitest'
import { InboxOrder } from '#actors/entities/routing/inbox-order.js'

test('a busy sender is not forgotten, however many other senders come and go', () => {
  const order = new InboxOrder()
  let admitted = Number(order.admits({ epoch: 0, sender: 0, call: 0 }))
  for (let call = 1; call <= 100_010; call++) {
    order.admits({ epoch: 0, sender: call, call: 0 })
    if (order.admits({ epoch: 0, sender: 0, call, after: call - 1 })) admitted++
  }
  expect(admitted).toBe(100_011)
})
