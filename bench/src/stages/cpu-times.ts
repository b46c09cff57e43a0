import { readThreadUsage } from '../machine.js'
import { threadNames } from './thread-names.js'

/** Patterns for the names of threads. `actors` are a stage's threads or a subscribed actor's, and entities run on shared threads. */
const ROLES = {
  actors: /walrus-actor-(?!shared)/,
  entities: /walrus-actor-shared/,
  writers: /walrus-writer/,
  syncs: /walrus-sync/,
}

/** The CPU time of this process's threads, in µs. `others` are the reader pool, and the threads of V8 and libuv. */
export type CpuTimes = Record<'main' | keyof typeof ROLES | 'others' | 'all', number>

/** Returns a function that reports the CPU time since this call. Linux only. */
export function watchCpuTimes(): () => Promise<CpuTimes> {
  const threadsBefore = readThreadUsage(process.pid)
  const processBefore = process.cpuUsage()
  return async () => {
    const { user, system } = process.cpuUsage(processBefore)
    const threads = readThreadUsage(process.pid)
    const names = await threadNames()
    const microsecondsOf = (id: string): number =>
      ((threads.get(id)?.nanoseconds ?? 0) - (threadsBefore.get(id)?.nanoseconds ?? 0)) / 1000
    const sumOf = (role: RegExp): number =>
      [...names].reduce((sum, [id, name]) => sum + (role.test(name) ? microsecondsOf(id) : 0), 0)
    const main = microsecondsOf(String(process.pid))
    const [actors, entities, writers, syncs] = [ROLES.actors, ROLES.entities, ROLES.writers, ROLES.syncs].map(sumOf)
    const all = user + system
    const others = Math.max(all - main - actors - entities - writers - syncs, 0)
    return { main, actors, entities, writers, syncs, others, all }
  }
}
