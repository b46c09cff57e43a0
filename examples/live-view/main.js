// A terminal view of running actors and of the log that they write to.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Walrus } from 'walrus-log'
import { viewOf } from './view.js'

// --frames limits the number of refreshes. The default is to run until Ctrl-C.
const { values: options } = parseArgs({ options: { frames: { type: 'string' } } })
const FRAME_MS = 500

const directory = mkdtempSync(join(tmpdir(), 'walrus-live-view-'))
const walrus = await Walrus.open(directory)
try {
  for (const name of ['left', 'right']) {
    /** @type {import('walrus-log').ActorRef<import('./pipeline.actor.js').Pipeline>} */
    const pipeline = await walrus.spawn(new URL('./pipeline.actor.js', import.meta.url), { name, placement: 'pinned' })
    pipeline.tell.start()
  }
  let isOver = false
  process.once('SIGINT', () => {
    isOver = true
  })
  let before = await walrus.inspect()
  for (let frame = 0; frame < Number(options.frames ?? Infinity) && !isOver; frame++) {
    await new Promise((resolve) => setTimeout(resolve, FRAME_MS))
    const now = await walrus.inspect()
    if (process.stdout.isTTY) process.stdout.write('\u001b[H\u001b[2J')
    console.log(`${viewOf(now, before)}\n`)
    before = now
  }
} finally {
  await walrus.close()
  rmSync(directory, { recursive: true })
}
