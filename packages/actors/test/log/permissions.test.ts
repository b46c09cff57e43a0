// Under Node's permission model, the package's threads get only the paths and addresses that the process may use.

import { execFile } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { temporaryDirectory } from './fixture.js'

const CHECKOUT = new URL('../../../../', import.meta.url)

/** Runs the code with the manual's flags, in a folder that has no `data` yet. `refusal` resolves to the flags that an error asks for. */
async function run(code: string, flags: string[]): Promise<{ output: unknown; names: string[]; folder: string }> {
  const folder = fs.realpathSync(temporaryDirectory())
  const program = `import { Cluster, ingest, listenKafka, Walrus } from '${CHECKOUT}dist/index.js'
    const refusal = (call) => call.then(() => 'allowed', (error) => error.message.split('start Node with ').at(-1))
    ${code}`
  fs.writeFileSync(path.join(folder, 'main.mjs'), program)
  const reads = [folder, fileURLToPath(CHECKOUT)].map((allowed) => `--allow-fs-read=${allowed}`)
  const manual = ['--permission', '--allow-worker', '--allow-addons', ...reads, `--allow-fs-write=${folder}/data/*`]
  const { stdout } = await promisify(execFile)(process.execPath, [...manual, ...flags, 'main.mjs'], {
    cwd: folder,
    env: { AWS_EC2_METADATA_DISABLED: 'true' },
  })
  return { output: JSON.parse(stdout), names: fs.readdirSync(folder).sort(), folder }
}

test('calls that need another folder or the network are refused, and name the flag', async () => {
  const { output, names, folder } = await run(
    `await using walrus = await Walrus.open('./data')
    const store = { url: 's3://bucket/shop', endpoint: 'http://127.0.0.1:1' }
    console.log(JSON.stringify({
      inside: await refusal(walrus.backup('./data/copy')),
      backup: await refusal(walrus.backup('./copy')),
      open: await refusal(Walrus.open('./other')),
      shared: await refusal(Walrus.open('./data', { namespace: 'shared', shared: true })),
      store: await refusal(Walrus.open('./data', { namespace: 'mirrored', store })),
      kafka: await refusal(listenKafka(walrus, { port: 0 })),
      connect: await refusal(Cluster.connect(['127.0.0.1:1'])),
      join: await refusal(Cluster.join({ dataDir: './data' })),
    }))`,
    [],
  )
  expect(output).toEqual({
    inside: 'allowed',
    backup: `--allow-fs-write="${folder}/copy/default/*"`,
    open: `--allow-fs-write="${folder}/other/default/*"`,
    ...Object.fromEntries(['shared', 'store', 'kafka', 'connect', 'join'].map((call) => [call, '--allow-net'])),
  })
  expect(names).toEqual(['data', 'main.mjs'])
})

test('with --allow-net, a new shared log opens, and a node still needs its files', async () => {
  const { output, folder } = await run(
    `await using walrus = await Walrus.open('./data', { shared: true })
    const { offset } = await (await walrus.topic('events', { codec: 'json' })).append(1)
    console.log(JSON.stringify([
      offset,
      await refusal(Cluster.join({ dataDir: './node' })),
      await refusal(Cluster.connect(['127.0.0.1:1'], { tokenFile: '../token' })),
    ]))`,
    ['--allow-net'],
  )
  expect(output).toEqual([0, `--allow-fs-write="${folder}/node/*"`, '--allow-fs-read for that file'])
})

test('calls that would sync in the calling thread are refused before they create anything', async () => {
  const { output, names } = await run(
    `const calls = [Walrus.open('./data', { writers: 'inline' }), ingest({ files: ['main.mjs'], format: 'lines' })]
    console.log(JSON.stringify((await Promise.allSettled(calls)).map(({ reason }) => [reason.field, reason.message])))`,
    [],
  )
  expect(output).toEqual([
    ['writers', expect.stringMatching(/^INVALID_ARGUMENT: .*use writers: 'threads'/)],
    ['files', expect.stringMatching(/^INVALID_ARGUMENT: .*without --permission/)],
  ])
  expect(names).toEqual(['main.mjs'])
})
