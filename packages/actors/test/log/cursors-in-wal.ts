import fs from 'node:fs'
import path from 'node:path'
import { loadTicket, NodeFileSystem, segmentBases, segmentFileName } from '@walrus-log/core'
import { openLog, temporaryDirectory } from './fixture.js'

/** A log whose topic `t0` and cursor log share the write-ahead log. In each round, it appends a record, and each group commits the previous one. */
export async function cursorsInWal(groups: number) {
  const directory = temporaryDirectory()
  const cursors = path.join(directory, 'default', '__cursors', '0')
  // An inline writer handles all appends of a turn in one pass.
  const walrus = await openLog(directory, { writers: 'inline', durability: 'disk' })
  const topic = await walrus.topic<string>('t0', { codec: 'utf8' })
  const consumers = Array.from({ length: groups }, (_, group) => topic.consumer(`g${group}`, { checkpoint: 'manual' }))
  await topic.append('first')
  const hasTicket = (): boolean => loadTicket(new NodeFileSystem(), cursors)?.isCurrent === true
  const bases = (): number[] => segmentBases(fs.readdirSync(cursors))
  const openSegment = (): string => path.join(cursors, segmentFileName(bases().at(-1)!))
  const readAll = () => Promise.all(consumers.map((consumer) => consumer.read()))

  async function round(): Promise<void> {
    await readAll()
    await Promise.all([topic.append('next'), ...consumers.map((consumer) => consumer.commit())])
  }

  /** Commits once more, and then drops that commit from its segment, as the system may before a sync. Each group then lags by one record. */
  async function loseLastCommit(): Promise<void> {
    for (;;) {
      const file = openSegment()
      const before = fs.readFileSync(file)
      await round()
      const after = fs.readFileSync(file)
      const from = after.findIndex((byte, at) => byte !== (before[at] ?? 0))
      const wal = path.join(directory, 'default', '.wal')
      const frames = hasTicket() ? fs.readdirSync(wal).map((name) => fs.readFileSync(path.join(wal, name))) : []
      if (from >= 0 && file === openSegment() && Buffer.concat(frames).includes(after.subarray(from, from + 64)))
        return fs.writeFileSync(file, after.fill(0, from), { flag: 'r+' })
    }
  }

  /** Returns a directory with the files that a crash would leave now. */
  function crashed(): string {
    const copy = temporaryDirectory()
    fs.cpSync(directory, copy, { recursive: true })
    return copy
  }

  await round()
  return { topic, hasTicket, bases, round, loseLastCommit, crashed }
}
