import { PoolGauges } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ReadSlots } from '#cluster/node/tier/read-slots.js'

function scene() {
  const warnings: string[] = []
  const pools = new PoolGauges((message) => warnings.push(message))
  const slots = new ReadSlots(pools)
  const takeAll = (topic: string) => Array.from({ length: 20 }).filter(() => slots.maybeTake(topic)).length
  return { warnings, pools, slots, takeAll }
}

test('a topic leaves reads from the bucket to others, and cannot take back the slots that they need', () => {
  const { slots, takeAll } = scene()
  expect(['a', 'b', 'c', 'd'].map(takeAll)).toEqual([8, 3, 1, 0])
  slots.release('a')
  expect(['a', 'b', 'd'].map(takeAll)).toEqual([0, 0, 1])
})

test('the reads from the bucket have a gauge, whose warning names the largest topic', () => {
  const { warnings, pools, slots, takeAll } = scene()
  takeAll('a')
  slots.beat(0)
  expect(warnings).toEqual([])
  takeAll('b')
  slots.beat(10_000)
  expect(warnings).toEqual([expect.stringContaining("the largest user is topic 'a', with 8")])
  expect(pools.usage()).toEqual([{ pool: 'store_reads', used: 11, max: 12 }])
})
