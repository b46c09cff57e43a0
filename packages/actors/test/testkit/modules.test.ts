import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { type ActorDefinition, type TestKit, withTestKit } from '#actors/index.js'
import { program, run } from '../system/program.js'

/** Each module answers with its own count, that of a file that it imports, and that of a package. */
const FILES = {
  'node_modules/counter/package.json': '{ "type": "module", "main": "index.js" }',
  'node_modules/counter/index.js': 'let count = 0; export const inPackage = () => ++count',
  'lib/local.js': 'let count = 0; export const inFile = () => ++count',
  'lib/local.cjs': 'let count = 0; exports.inFile = () => ++count',
  'lib/local.ts': 'let count: number = 0; export const inFile = () => ++count',
  'job.cjs': `
    const { inPackage } = require('counter')
    const { inFile } = require('./lib/local.cjs')
    let count = 0
    module.exports = () => [++count, inFile(), inPackage()]`,
  'job.js': moduleOf('./lib/local.js', 'next'),
  'mixed.js': moduleOf('./lib/local.cjs', 'next'),
  'typed.ts': moduleOf('./lib/local', 'next'),
  'stage.js': `${moduleOf('./lib/local.js', '(_, tx) => tx.append(out, next())')}
    let out
    export async function onStart({ walrus }) { out = await walrus.topic('out') }`,
  'actor.js': moduleOf('./lib/local.js', 'defineActor(() => ({ next }))'),
  'entity.js': moduleOf(
    './lib/local.js',
    'defineJournaledActor({ initial: 0, apply: () => 0, commands: () => ({ next }) })',
  ),
}

function moduleOf(local: string, exported: string): string {
  return `
    import { inPackage } from 'counter'
    import { defineActor, defineJournaledActor } from 'walrus-log'
    import { inFile } from '${local}'
    let count = 0
    const next = () => [++count, inFile(), inPackage()]
    export default ${exported}`
}

type Call = (kit: TestKit, url: URL) => Promise<unknown>
type Counter = { default: ActorDefinition<{ next(): number[] }, undefined> }

const job: Call = async ({ walrus, until }, url) => {
  const queue = await walrus.queue('jobs')
  await using _worker = queue.work(url)
  return await until(queue.result((await queue.add(null)).id))
}

const stage: Call = async ({ walrus, until }, url) => {
  const [input, output] = await Promise.all(['in', 'out'].map((name) => walrus.topic(name, { codec: 'json' })))
  await input.append(null)
  await until(input.consumer('g', { follow: false }).transform(url, { threads: 1 }))
  let last: unknown
  for await (const batch of output.read()) for (const { value } of batch) last = value
  return last
}

const actor: Call = async ({ walrus }, url) => (await walrus.spawn<Counter>(url)).ask.next()

const entity: Call = async ({ walrus }, url) =>
  (await walrus.entities<Counter>(url, { topic: 'counters' })).get('a').ask.next()

test.for<[keyof typeof FILES, Call]>([
  ['job.js', job],
  ['job.cjs', job],
  ['mixed.js', job],
  ['typed.ts', job],
  ['stage.js', stage],
  ['actor.js', actor],
  ['entity.js', entity],
])('a crash, a restart and a new kit load %s and its own imports afresh, but no package', async ([name, call]) => {
  const url = program(FILES)(name)
  await withTestKit(async (kit) => {
    expect(await call(kit, url)).toEqual([1, 1, 1])
    expect(await call(kit, url)).toEqual([2, 2, 2])
    await kit.crash()
    expect(await call(kit, url)).toEqual([1, 1, 3])
    await kit.restart()
    expect(await call(kit, url)).toEqual([1, 1, 4])
  })
  expect(await withTestKit((kit) => call(kit, url))).toEqual([1, 1, 5])
})

test.for(['job.js', 'job.cjs'])('concurrent kits have a copy of %s each', async (name) => {
  const url = program(FILES)(name)
  const twice = async (kit: TestKit) => job(kit, url).then(() => job(kit, url))
  const counts = [2, 2, expect.any(Number)]
  expect(await Promise.all([withTestKit(twice), withTestKit(twice)])).toEqual([counts, counts])
})

const tsx = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href

test.for([
  ['plain Node', []],
  ['tsx', ['--import', tsx]],
] as const)('under %s, the copies leave the modules of node:test and its mocks alone', ([, flags]) => {
  const url = program({
    ...FILES,
    'mail.js': "export const send = () => 'sent'",
    'mailer.ts': `
      import { inFile } from './lib/local.ts'
      import { send } from './mail.js'
      export default () => [inFile(), send()]`,
    'main.js': `
      import { mock } from 'node:test'
      import { withTestKit } from 'walrus-log'
      import { inFile } from './lib/local.ts'
      mock.module('./mail.js', { exports: { send: () => 'mocked' } })
      inFile()
      for (const _ of [1, 2]) await withTestKit(async ({ walrus, until }) => {
        const queue = await walrus.queue('jobs')
        queue.work(new URL('./mailer.ts', import.meta.url))
        console.log(String(await until(queue.result((await queue.add(null)).id))))
      })
      console.log((await import('./lib/local.ts')).inFile())`,
  })
  const output = run([...flags, '--experimental-test-module-mocks', '--no-warnings'], url('main.js'))
  expect(output).toEqual(['1,mocked\n1,mocked\n2', ''])
})
