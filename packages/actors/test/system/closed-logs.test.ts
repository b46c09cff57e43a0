import { expect, test } from 'vitest'
import { program, run } from './program.js'

function outputOf(source: string, flags: string[] = []) {
  const head = `import { Walrus, withTestKit } from 'walrus-log'
    const use = async (walrus) => (await walrus.topic('notes', { codec: 'json' })).append(1)`
  const [stdout, stderr] = run(flags, program({ 'main.js': `${head}\n${source}` })('main.js'))
  expect(stderr).toBe('')
  return JSON.parse(stdout)
}

test('the memory of logs is not committed, so a process that holds many can start a child', { tags: 'linux' }, () => {
  const committedMib = outputOf(`import { readFileSync } from 'node:fs'
    const kept = []
    for (let count = 0; count < 4; count++) {
      const walrus = await Walrus.open('log-' + count)
      await use(walrus)
      await walrus.close()
      await withTestKit((kit) => use(kit.walrus).then(() => kept.push(walrus, kit)))
    }
    // Linux flags the mappings that count against its limit with \`ac\`.
    const mappings = readFileSync('/proc/self/smaps', 'latin1').matchAll(/^Size: +(\\d+) kB$[^]*?^VmFlags:(.*)$/gm)
    console.log([...mappings].reduce((sum, [, size, flags]) => sum + (flags.includes(' ac') ? size / 1024 : 0), 0))`)
  expect(committedMib).toBeGreaterThan(1)
  // One arena has at least 512 MiB.
  expect(committedMib).toBeLessThan(512)
})

test('a test kit that has ended can be collected', () => {
  const source = `import { setImmediate } from 'node:timers/promises'
    const kits = []
    for (let count = 0; count < 10; count++)
      await withTestKit(async ({ walrus }) => {
        await use(walrus)
        kits.push(new WeakRef(walrus))
      })
    for (let turn = 0; turn < 10; turn++) await setImmediate()
    gc()
    console.log(kits.slice(1, -1).filter((kit) => kit.deref() !== undefined).length)`
  expect(outputOf(source, ['--expose-gc'])).toBe(0)
})

test("V8 counts the memory that a closed log's lanes have used, so that it collects the log in time", () => {
  const source = `const walrus = await Walrus.open('log')
    await (await walrus.topic('large')).append(Buffer.alloc(200_000))
    await (await walrus.topic('larger', { partitions: 40 })).appendBatch(Array(400).fill(Buffer.alloc(20_000)))
    const externalMib = () => (gc(), gc(), process.memoryUsage().external / 2 ** 20)
    const before = externalMib()
    await walrus.close()
    console.log(externalMib() - before)
    await walrus.close()`
  expect(outputOf(source, ['--expose-gc'])).toBeGreaterThan(2)
})
