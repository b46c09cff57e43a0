// Runs a scenario on recorded disks.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { copyImage, mount, run } from './file-systems.js'
import { readJournal } from './journal.js'
import { below } from './random.js'

/**
 * @typedef {object} Setup
 * @property {import('./workplace.js').Workplace} place
 * @property {import('./file-systems.js').FileSystemKind} kind
 * @property {import('./scenarios.js').Scenario} scenario
 * @property {number[]} disks
 * @property {string} sabotage one of `SABOTAGES`, or ''
 */

const START_MS_MAX = 300_000
const SYNCS_BEFORE_KILL_MAX = 400

/** Starts from the images `base`, and leaves them unchanged. `failure` is set if an application failed. @param {Setup} setup */
export async function record(setup) {
  const { place, kind, disks } = setup
  for (const disk of disks) copyImage(place.at('base', disk), place.at('live', disk))
  const words = [place.at('fuse'), place.at('journal'), ...disks.map((disk) => place.at('live', disk))]
  const recorder = spawn(place.at('disk'), words, { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(recorder, 'close')
  await Promise.race([once(recorder.stdout, 'data'), ended])
  for (const disk of disks) mount(kind, place.at('fuse/', disk), place.at('mount', disk))
  const failure = await runApplications(setup)
  mark(place, 'end')
  run('umount', ...disks.map((disk) => place.at('mount', disk)))
  run('umount --lazy', place.at('fuse'))
  recorder.stdin.end()
  await ended
  return { entries: readJournal(place.at('journal')), failure }
}

/** @param {Setup['place']} place @param {string} kind */
function mark(place, kind) {
  fs.writeFileSync(place.at('fuse/marks'), JSON.stringify([kind]), { flag: 'r+' })
}

/** Keeps the scenario's processes running until they have done its steps and kills, and then kills them. @param {Setup} setup */
async function runApplications({ place, scenario, sabotage }) {
  const { processes = 1, extraMs = 0 } = scenario
  let killsLeft = scenario.kills ?? 0
  let isOver = false
  /** @type {string | undefined} */
  let failure
  /** @type {{ child: import('node:child_process').ChildProcess, isBusy: boolean }[]} */
  const seats = []

  /** @param {number} seat */
  async function occupy(seat) {
    while (!isOver && failure === undefined) {
      const application = place.start(
        { role: 'run', scenario, seat, durability: sabotage === 'os' ? 'os' : 'disk' },
        {
          LD_PRELOAD: place.at('preload.so'),
          POWER_KILL_AT: String(killsLeft > 0 ? 5 + below(SYNCS_BEFORE_KILL_MAX) : 0),
          POWER_SKIP: sabotage,
          POWER_MARKS: place.at('fuse/marks'),
        },
      )
      const state = { child: application.child, isBusy: false }
      seats[seat] = state
      application.child.on('message', () => {
        state.isBusy = true
      })
      const [, signal] = await application.ended
      if (signal !== 'SIGKILL') failure = `the application ended: ${application.output}`
      else if (!isOver) {
        killsLeft--
        mark(place, 'killed')
      }
    }
  }

  const loops = Array.from({ length: processes }, (_, seat) => occupy(seat))
  const deadlineMs = Date.now() + START_MS_MAX
  const isReady = () => killsLeft <= 0 && seats.every(({ isBusy }) => isBusy)
  while (failure === undefined && !isReady() && Date.now() < deadlineMs) await sleep(50)
  if (!seats.some(({ isBusy }) => isBusy)) failure ??= 'the application did not get through its steps'
  if (failure === undefined) await sleep(extraMs + 500 + below(1500))
  isOver = true
  for (const { child } of seats) child.kill('SIGKILL')
  await Promise.all(loops)
  return failure
}
