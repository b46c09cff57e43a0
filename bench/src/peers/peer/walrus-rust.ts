import { join } from 'node:path'
import type { Peer } from '../peer.js'
import type { Durability } from '../workload.js'

const VERSION = '0.2.0'
const SCHEDULE: Record<Durability, string> = {
  none: 'FsyncSchedule::NoFsync',
  each: 'FsyncSchedule::SyncEach',
}

/** The crate's limit on batch size. */
const BATCH_RECORDS_MAX = 2000

type Call = 'append' | 'batch'
type Backend = 'fd' | 'mmap'

const READ_BACK =
  'Records are read back with `batch_read_for_topic`, more than a block at a time, because with smaller reads this version skips records at the end of sealed blocks.'
const ABOUT: Record<Call, string> = {
  append: `\`append_for_topic\`, with one call per record and one thread per producer. It syncs each full 10 MiB block, regardless of the fsync schedule. ${READ_BACK}`,
  batch:
    '`batch_append_for_topic`, with all in-flight records in one batch and one thread per producer. It syncs every batch before it returns, regardless of the fsync schedule.',
}

/** The original crate's two append calls and two storage backends. Batches on the `fd` backend are slower than on `mmap`. */
export const walrusRust: readonly Peer[] = [
  walrusRustPeer('append', 'fd'),
  walrusRustPeer('append', 'mmap'),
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
        settings: ({ durability, depth }) =>
          `${SCHEDULE[durability]}, ${backend} backend, ${call === 'batch' ? `batches of ${Math.min(depth, BATCH_RECORDS_MAX)}` : 'one in flight'}`,
        driver: { file: join(folder, 'target/release/walrus-bench-peer'), arguments: [call, backend] },
      }
    },
  }
}
