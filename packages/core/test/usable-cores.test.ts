import { expect, test } from 'vitest'
import { coresWithin } from '#core/usable-cores.js'

const MIB = 2 ** 20
const nested = { '/proc/self/cgroup': '0::/pods/app\n', '/sys/fs/cgroup/pods/app/cpu.max': 'max 100000\n' }
const version1 = (quota: number) => ({
  '/proc/self/cgroup': '4:cpu,cpuacct:/docker/1\n',
  '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': `${quota}\n`,
  '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
})

test.each<[string, number, Record<string, string>, number]>([
  ['no limits', Infinity, {}, 64],
  ['512 MiB', 512 * MIB, {}, 4],
  ['too little memory for one', 32 * MIB, {}, 1],
  ["a container's quota", Infinity, { '/proc/self/cgroup': '0::/\n', '/sys/fs/cgroup/cpu.max': '150000 100000\n' }, 2],
  ['a cgroup without a quota', Infinity, nested, 64],
  ["an ancestor's quota", Infinity, { ...nested, '/sys/fs/cgroup/pods/cpu.max': '300000 100000\n' }, 3],
  ['a cgroup v1 quota', Infinity, version1(50_000), 1],
  ['cgroup v1 without a quota', Infinity, version1(-1), 64],
])('the count of usable cores respects memory and CPU limits: %s', (_, memoryBytes, files, cores) => {
  expect(coresWithin(64, memoryBytes, (file) => files[file] ?? '')).toBe(cores)
})
