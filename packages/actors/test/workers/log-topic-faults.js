import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'

// The real file system, with faults in the segments of one topic. Files in the log's root control it, so it works in any thread or process.
//
//   fault    a `TopicFault` (see `transaction/support.ts`), as JSON. Each hit appends a byte to the file `hits`
//   synced/  if it exists, receives each log file's content as of its last sync

const WAL = '.wal'
const PAUSE = new Int32Array(new SharedArrayBuffer(4))

/** @param {string} root @param {string} topic @param {string} call */
function maybeFail(root, topic, call) {
  const file = path.join(root, 'fault')
  if (!fs.existsSync(file)) return
  const fault = JSON.parse(fs.readFileSync(file, 'utf8'))
  // A sync of the write-ahead log could replace that of the topic.
  if ((fault.topic !== topic && (topic !== WAL || call !== 'sync')) || fault.call !== call) return
  fs.appendFileSync(path.join(root, 'hits'), '.')
  const hit = fs.statSync(path.join(root, 'hits')).size - (fault.at ?? 1)
  if (hit < 0 || hit >= (fault.times ?? Number.POSITIVE_INFINITY)) return
  if (fault.action === 'kill') process.kill(process.pid, 'SIGKILL')
  if (fault.action === 'exit') process.exit(1)
  if (fault.action !== 'hold') throw Object.assign(new Error('the disk failed'), { code: fault.action, syscall: call })
  while (fs.readFileSync(file, 'utf8').includes('"hold"')) Atomics.wait(PAUSE, 0, 0, 2)
}

class TopicFaults extends NodeFileSystem {
  /** @override @type {NodeFileSystem['open']} */
  open(file, mode) {
    const inner = super.open(file, mode)
    const at = file.lastIndexOf(`${path.sep}default${path.sep}`)
    if (mode === 'read' || at < 0) return inner
    const root = file.slice(0, at)
    const [, topic] = path.relative(root, file).split(path.sep)
    /** @template Result @param {string} call @param {() => Result} action */
    const faulty = (call, action) => {
      if (!file.endsWith('.log') && topic !== WAL) return action()
      maybeFail(root, topic, call)
      const result = action()
      maybeFail(root, topic, `after ${call}`)
      return result
    }
    const sync = () => {
      const copy = path.join(root, 'synced', encodeURIComponent(path.relative(root, file)))
      if (!fs.existsSync(path.dirname(copy)) || !fs.existsSync(file)) return inner.sync()
      const temporary = `${copy}.${Math.random()}`
      fs.copyFileSync(file, temporary)
      fs.renameSync(temporary, copy)
    }
    return {
      read: (...args) => inner.read(...args),
      write: (...args) => faulty('write', () => inner.write(...args)),
      writeMany: (...args) => faulty('write', () => inner.writeMany(...args)),
      sync: () => faulty('sync', sync),
      truncate: (length) => inner.truncate(length),
      size: () => inner.size(),
      close: () => inner.close(),
    }
  }
}

export default () => new TopicFaults()
