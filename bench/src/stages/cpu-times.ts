import { readThreadNames, readThreadUsage, readThreadUserTimes } from '../machine.js'

/** Patterns for the names of threads, which Linux cuts to 15 bytes. `actors` are a stage's threads or a subscribed actor's, and entities run on shared threads. */
const ROLES = {
  actors: /walrus-actor-(?!sh)/,
  entities: /walrus-actor-sh/,
  writers: /walrus-writer/,
  syncs: /walrus-sync/,
}

/**
 * The CPU time of this process's threads, in µs. `others` are the reader pool, and the threads of V8 and libuv. `writersUser` is the part of
 * `writers` outside the kernel, and is only accurate to 10 ms per thread.
 */
export type CpuTimes = Record<'main' | keyof typeof ROLES | 'writersUser' | 'others' | 'all', number>

/** Returns a function that reports the CPU time since this call. Linux only. */
export function watchCpuTimes(): () => CpuTimes {
  const userBefore = readThreadUserTimes(process.pid)
  const threadsBefore = readThreadUsage(process.pid)
  const processBefore = process.cpuUsage()
  return () => {
    const { user, system } = process.cpuUsage(processBefore)
    const threads = readThreadUsage(process.pid)
    const userAfter = readThreadUserTimes(process.pid)
    const names = readThreadNames(process.pid)
    const microsecondsOf = (id: string): number =>
      ((threads.get(id)?.nanoseconds ?? 0) - (threadsBefore.get(id)?.nanoseconds ?? 0)) / 1000
    const userMicrosecondsOf = (id: string): number => (userAfter.get(id) ?? 0) - (userBefore.get(id) ?? 0)
    const sumOf = (role: RegExp, timeOf = microsecondsOf): number =>
      [...names].reduce((sum, [id, name]) => sum + (role.test(name) ? timeOf(id) : 0), 0)
    const main = microsecondsOf(String(process.pid))
    const [actors, entities, writers, syncs] = [ROLES.actors, ROLES.entities, ROLES.writers, ROLES.syncs].map((role) =>
      sumOf(role),
    )
    const writersUser = Math.min(sumOf(ROLES.writers, userMicrosecondsOf), writers)
    const all = user + system
    const others = Math.max(all - main - actors - entities - writers - syncs, 0)
    return { main, actors, entities, writers, writersUser, syncs, others, all }
  }
}
