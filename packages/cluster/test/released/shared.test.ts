import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { valuesOf } from '../face/hosts.js'
import { kill, openShared, startSharer } from '../shared/sharers.js'
import { temporaryDirectory } from '../support/temporary.js'

// Checks a shared log against a plain open of the last release. See upgrade.test.ts for how that release is built.

const EARLIER = process.env['WALRUS_EARLIER_BUILD']

const APPEND = `
  const [entry, directory] = process.argv.slice(1)
  const append = async ({ Walrus }) => {
    const walrus = await Walrus.open(directory)
    process.stdin.on('end', () => walrus.close()).resume()
    return 'offset ' + (await (await walrus.topic('t', { codec: 'json' })).producer().append('released')).offset
  }
  import(entry).then(append).catch((error) => error.code).then(console.log)`

/** Appends a record with the last release, which keeps the log open until `close`. */
async function openWithRelease(directory: string) {
  const words = ['-e', APPEND, pathToFileURL(`${EARLIER}/dist/index.js`).href, directory]
  const child = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => kill(child))
  const [outcome] = await once(createInterface(child.stdout), 'line')
  return { outcome, close: () => Promise.all([once(child, 'exit'), child.stdin.end()]) }
}

test.runIf(EARLIER !== undefined)(
  'a shared log and the last release exclude each other, and follow each other',
  async () => {
    const directory = temporaryDirectory()
    const before = await openWithRelease(directory)
    expect(before.outcome).toBe('offset 0')
    await expect(openShared(directory)).rejects.toMatchObject({ code: 'LOCKED' })
    await before.close()
    const owner = await startSharer(directory)
    const shared = await openShared(directory)
    await (await shared.topic('t')).producer({ producerId: 'named' }).append('shared')
    expect((await openWithRelease(directory)).outcome).toBe('LOCKED')
    await shared.close()
    await kill(owner)
    const after = await openWithRelease(directory)
    expect(after.outcome).toBe('offset 2')
    await after.close()
    expect(await valuesOf(await (await openShared(directory)).topic('t'))).toEqual(['released', 'shared', 'released'])
  },
)
