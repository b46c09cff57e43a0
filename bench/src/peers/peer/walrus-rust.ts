import { join } from 'node:path'
import type { Peer } from '../peer.js'
import type { Durability } from '../workload.js'

const VERSION = '0.2.0'
const SCHEDULE: Record<Durability, string> = {
  none: 'FsyncSchedule::NoFsync',
  each: 'FsyncSchedule::SyncEach',
  second: 'FsyncSchedule::Milliseconds(1000)',
}

/** The crate's limit on batch size. */
const BATCH_RECORDS_MAX = 2000

type Call = 'append' | 'batch'
type Backend = 'fd' | 'mmap'

const READ_BACK =
  'Read back by `batch_read_for_topic` with more than a block at once: with less, this version leaves records out at the end of the sealed blocks.'
const ABOUT: Record<Call, string> = {
  append: `\`append_for_topic\`, a call a record from a thread a producer. It syncs each block of 10 MiB that is full, whatever the schedule. ${READ_BACK}`,
  batch:
    '`batch_append_for_topic` of all in flight from a thread a producer. It syncs every batch before it returns, whatever the schedule.',
}

/** Four variants of the original crate: each of its two append calls on each of its two storage backends. */
export const walrusRust: readonly Peer[] = [
  walrusRustPeer('append', 'fd'),
  walrusRustPeer('append', 'mmap'),
  walrusRustPeer('batch', 'fd'),
  walrusRustPeer('batch', 'mmap'),
]

function walrusRustPeer(call: Call, backend: Backend): Peer {
  const name = `walrus-rust-${call}${backend === 'fd' ? '' : '-mmap'}`
  return {
    name,
    title: `Walrus (Rust), ${call === 'batch' ? 'batch append' : 'append'}, ${backend}`,
    about: ABOUT[call],
    async setUp(tools) {
      const folder = await tools.prepared('walrus-rust', async (made) => {
        await tools.run('cargo', ['build', '--release', '--locked'], { cwd: made })
      })
      return {
        version: VERSION,
        cannot: {
          tail: 'its readers are not told of new records',
          loop: 'it does not run in Node',
          readers: 'not measured: a topic has one cursor, which all its readers share',
          ...(call === 'batch' ? { topics: 'not measured: a batch is of one topic' } : {}),
        },
        settings: ({ durability, depth }) =>
          `${SCHEDULE[durability]}, ${backend} backend, ${call === 'batch' ? `batches of ${Math.min(depth, BATCH_RECORDS_MAX)}` : 'one in flight'}`,
        driver: { file: join(folder, 'target/release/walrus-bench-peer'), arguments: [call, backend] },
      }
    },
  }
}
