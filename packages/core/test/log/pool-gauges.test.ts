import { expect, it } from 'vitest'
import { PoolGauges } from '#core/pool-gauges.js'

function poolOf(name: string, users: [string, number][]) {
  const used = () => users.reduce((sum, [, amount]) => sum + amount, 0)
  return { name, what: 'seats', max: 10, used, users: () => users, remedy: 'free some' }
}

it('a pool warns once at 80 %, names its largest user, and warns again only after it has emptied', () => {
  const warnings: string[] = []
  const users: [string, number][] = [['a', 3]]
  const gauge = new PoolGauges((message) => warnings.push(message)).add(poolOf('seats', users))
  const use = (amount: number) => {
    users.push(['b\u001b', amount])
    gauge.check()
  }
  use(2)
  use(2)
  expect(warnings).toEqual([])
  for (const amount of [1, 2, -3, 3]) use(amount)
  expect(warnings).toHaveLength(1)
  expect(warnings[0]).toMatch(/^8 of 10 seats are in use; the largest user is b.+, with 5; free some$/)
  expect(warnings[0]).not.toContain('\u001b')
  use(-5)
  use(3)
  expect(warnings).toHaveLength(2)
})

it('the usage of a name is that of its fullest pool, until that pool is removed', () => {
  const pools = new PoolGauges(() => {})
  pools.add(poolOf('seats', [['a', 2]]))
  const fuller = pools.add(poolOf('seats', [['a', 5]]))
  expect(pools.usage()).toEqual([{ pool: 'seats', used: 5, max: 10 }])
  fuller.remove()
  expect(pools.usage()).toEqual([{ pool: 'seats', used: 2, max: 10 }])
})
