import { expect, test } from 'vitest'
import { Catalog, type Lease, leaseKey } from '#cluster/metadata/catalog.js'
import { deletedRegisters, LEASES_KEPT, pruneChain, tokenTraces } from '#cluster/metadata/pruning.js'
import { Registers } from '#cluster/metadata/registers.js'
import { isEndForgotten, leaseEnd } from '#cluster/replication/lease.js'
import { below, randomOf } from '../../../core/test/support/random.js'

function pruned(chain: readonly Lease[], trimmed: number): Lease[] {
  const { drop, base } = pruneChain('t/0', chain, trimmed)
  return chain
    .filter(({ number }) => !drop.includes(leaseKey('t/0', number)))
    .map((lease) => (lease === base ? { ...lease, isAfterPruned: true } : lease))
}

test('pruning does not change the end offset of a lease, unless that offset is below the trim offset', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = randomOf(seed)
    const unpruned: Lease[] = [{ number: 1, holder: 1, generation: 1, first: 0, copies: [1, 2, 3] }]
    const rescues: number[] = []
    let [chain, trimmed] = [[...unpruned], 0]
    for (let number = 2; number <= 100; number++) {
      const before = unpruned.at(-1)!
      const isRescue = before.copies.length === 3 && random() < 0.03
      const first = isRescue
        ? Math.max(trimmed, before.first - below(random, 20))
        : before.first + below(random, 2) * 10
      const lease = { ...before, number, first, copies: isRescue ? [1] : [1, 2, 3] }
      if (isRescue) rescues.push(number)
      unpruned.push(lease)
      chain.push(lease)
      if (random() < 0.05) trimmed += below(random, first - trimmed + 1)
      if (random() < 0.1) chain = pruned(chain, trimmed)
    }
    chain = pruned(chain, trimmed)
    for (const { number } of unpruned) {
      const end = leaseEnd(chain, number)
      if (isEndForgotten(chain, number)) expect(end, `seed ${seed}`).toBeLessThan(trimmed)
      else expect(end, `seed ${seed}`).toBe(leaseEnd(unpruned, number))
    }
    expect(chain.map(({ number }) => number)).toEqual(expect.arrayContaining([1, 100, ...rescues]))
    const withRecords = unpruned.filter(
      ({ number, first }) => leaseEnd(unpruned, number) > Math.max(first, trimmed - 1),
    )
    expect(chain.length, `seed ${seed}`).toBeLessThanOrEqual(withRecords.length + 2 * rescues.length + LEASES_KEPT + 2)
  }
})

test('only the registers of deleted partitions and old token tombstones can be pruned', () => {
  const registers = new Registers()
  const catalog = new Catalog(registers)
  const gone = ['lease/t/0/1', 'trimmed/t/0', 'history/t/0']
  const kept = ['lease/t~1/0/1', 'trimmed/t~1/0', 'lease/tt/0/1', 'stored/t/1', 'token/live']
  registers.apply({ set: [...gone, ...kept].map((key) => [key, {}]) })
  registers.apply({ set: ['stored/t/0', 'token/revoked', 'used-hash/a', 'node/1'].map((key) => [key, null]) })
  registers.apply({
    set: [
      ['deleted/t', { count: 1, untilMs: 0 }],
      ['used-hash/b', null],
    ],
  })
  catalog.update(['deleted/t'])
  expect(deletedRegisters(registers, catalog)).toEqual([...gone, 'stored/t/0'])
  expect(tokenTraces(registers, 2)).toEqual(['token/revoked', 'used-hash/a'])
})
