import path from 'node:path'
import { getEnvironmentData } from 'node:worker_threads'
import { NodeFileSystem, SEGMENT_HEADER_BYTES } from '@walrus-log/core'

/** Wraps the real file system. A shared word records the lowest position at which any thread has read a batch of topic `t`. */
class LowestReadFileSystem extends NodeFileSystem {
  /** @override @param {string} file @param {'read' | 'write' | 'create'} mode */
  open(file, mode) {
    const lowest = new Int32Array(/** @type {SharedArrayBuffer} */ (getEnvironmentData('walrus-test-lowest-read')))
    const inner = super.open(file, mode)
    if (!file.endsWith('.log') || !file.includes(path.join(path.sep, 't', '0', path.sep))) return inner
    const read = inner.read.bind(inner)
    inner.read = (target, offset, length, position) => {
      for (let seen = Atomics.load(lowest, 0); position >= SEGMENT_HEADER_BYTES && position < seen;) {
        seen = Atomics.compareExchange(lowest, 0, seen, position)
      }
      return read(target, offset, length, position)
    }
    return inner
  }
}

export default () => new LowestReadFileSystem()
