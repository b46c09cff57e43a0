// The exact syncs with which a log, its topics and its producers open.

import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../../packages/core/test/support/temporary.js'

const ENTRY = new URL('../../dist/index.js', import.meta.url).href
const RECORDER = new URL('../bench/sync-recorder.mjs', import.meta.url).href

/** Prints, for each step, the number of syncs. */
const PROGRAM = `
  import fs from 'node:fs'
  import { Walrus } from '${ENTRY}'
  const [directory, options] = [process.argv[1], JSON.parse(process.argv[2])]
  const counts = {}
  async function step(name, action) {
    fs.writeFileSync(process.env.SYNCS_FILE, '')
    const result = await action()
    const syncs = fs.readFileSync(process.env.SYNCS_FILE, 'utf8').split('\\n').slice(0, -1)
    counts[name] = syncs.length
    return result
  }
  const walrus = await step('log', () => Walrus.open(directory, options))
  const topic = await step('topic', () => walrus.topic('one'))
  await step('unused topic', () => walrus.topic('unused'))
  await step('eight partitions', () => walrus.topic('eight', { partitions: 8 }))
  await step('producer', () => topic.producer({ producerId: 'import' }).ready())
  await step('first append', () => topic.append(Buffer.from('a')))
  await step('second append', () => topic.append(Buffer.from('b')))
  await step('close', () => walrus.close())
  console.log(JSON.stringify(counts))`

it.runIf(process.platform === 'linux').each([{ shared: false }, { shared: true }])(
  'a log with %j opens with few syncs',
  (options) => {
    const root = temporaryDirectory()
    mkdirSync(path.join(root, 'data', 'default'), { recursive: true })
    const env = {
      NODE_OPTIONS: `--import=${RECORDER}`,
      WALRUS_PRELOAD_THREADS: '1',
      SYNCS_FILE: path.join(root, 'syncs'),
    }
    const words = ['--input-type=module', '-e', PROGRAM, path.join(root, 'data'), JSON.stringify(options)]
    const start = (): unknown => JSON.parse(execFileSync(process.execPath, words, { env, encoding: 'utf8' }))
    const same = { producer: 2, 'second append': 1, close: 0 }

    // The first append syncs its segment and the segment's name.
    const staged = { topic: 5, 'unused topic': 5, 'eight partitions': 19 }
    expect(start()).toEqual({ ...same, ...staged, log: 4, 'first append': 2 })
    // Now it saves the history instead of the name.
    expect(start()).toEqual({ ...same, log: 2, topic: 0, 'unused topic': 0, 'eight partitions': 2, 'first append': 3 })
  },
)
