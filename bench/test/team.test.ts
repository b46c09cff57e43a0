import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Walrus } from 'walrus-log'
import { JOBS_KEPT } from '../dist/queues/queue.js'
import { Team } from '../dist/queues/team.js'

async function startTeam(processes?: number): Promise<{ team: Team; log: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-bench-test-'))
  const team = new Team('ours', processes)
  onTestFinished(async () => {
    await team.stop()
    rmSync(directory, { recursive: true, force: true })
  })
  await team.start({ directory, progress() {} }, 'walrus-queue')
  return { team, log: join(directory, team.name) }
}

const isPaused = (id: number): boolean => /^State:\s+T/m.test(readFileSync(`/proc/${id}/status`, 'utf8'))

describe.runIf(process.platform === 'linux')('a team of processes on one queue', { tags: 'deep' }, () => {
  it('measures a turn, and is paused before and after it', async () => {
    const { team } = await startTeam()
    while (!team.processIds.every(isPaused)) await sleep(5)
    const turn = await team.turn(2, 100)
    while (!team.processIds.every(isPaused)) await sleep(5)
    for (const field of ['jobsPerSecond', 'switches', 'cpuMicroseconds'] as const)
      expect(turn[field]).toBeGreaterThan(0)
    expect(turn.stallMs).toBeGreaterThanOrEqual(0)
    expect(turn.slowestPercent).toBeLessThanOrEqual(100)
  })

  it('can be a single process on a plain log', async () => {
    const { team } = await startTeam(1)
    expect(team.processIds).toHaveLength(1)
    expect((await team.turn(2, 100)).jobsPerSecond).toBeGreaterThan(0)
  })

  it('fails a turn in which a job runs twice', async () => {
    const { team, log } = await startTeam()
    await team.turn(1, 100)
    for (const id of team.processIds) process.kill(id, 'SIGCONT')
    const walrus = await Walrus.open(log, { shared: true })
    const queue = await walrus.queue('jobs', { keepMax: JOBS_KEPT })
    await queue.add({ id: 0 }, { id: 'repeat' })
    await walrus.close()
    await expect(team.turn(1, 100)).rejects.toThrow(/^ours: job 0 of \d+ ran 2 times$/)
  })
})
