import assert from 'node:assert/strict'
import { Application } from './application.js'
import { type Scene, SETTLE_MS_MAX } from './scene.js'
import { Standby } from './standby.js'

const PROCESSES = 3
/** How often processes that have ended are started again. */
const RESTART_MS = 500
/** The records of standbys have process ids from here on. */
const STANDBY_ID_FIRST = 1000

/** Keeps the story's applications running, as a process manager would, and the standby waiting. */
export class Supervisor {
  /** Undefined without a store, and from the end of one standby until the host has the log again. */
  standby: Standby | undefined
  readonly #scene: Scene
  readonly #applications: Application[] = []
  #standbys = 0

  constructor(scene: Scene) {
    this.#scene = scene
  }

  get living(): Application[] {
    return this.#applications.filter(({ isOver }) => !isOver)
  }

  /** The application that holds the owner's lock. */
  get owner(): Application | undefined {
    return this.#applications.find(({ sharer }) => sharer === this.#scene.host.owner)
  }

  start(): Application {
    this.#applications.push(new Application(this.#scene))
    return this.#applications.at(-1)!
  }

  startMissing(): void {
    while (this.living.filter(({ isClosing }) => !isClosing).length < PROCESSES) this.start()
  }

  hurry(ms: number): void {
    for (const application of this.living) application.hurry(ms)
  }

  /** Rule: once a fault is over, every activity of every process succeeds again. From then on, the fault excuses no error. */
  async recover(): Promise<void> {
    const scene = this.#scene
    const startMs = scene.nowMs
    const isWell = (application: Application) =>
      !application.isClosing && application.stalledSince(startMs).length === 0
    const areAllWell = (): boolean => this.living.length === PROCESSES && this.living.every(isWell)
    do {
      const stalled = this.living.map((one) => `${one.sharer.pid}: ${one.stalledSince(startMs).join(', ')}`)
      assert(scene.nowMs < startMs + SETTLE_MS_MAX, `the processes do not recover (${stalled.join('; ')})`)
      this.startMissing()
      for (const application of this.living) application.wake(application.stalledSince(startMs))
    } while (!(await scene.pass(RESTART_MS, areAllWell)))
    scene.excuses.endAll()
    scene.say('all processes are well')
    if (scene.setup === 'mirror') this.standby ??= new Standby(scene, STANDBY_ID_FIRST + this.#standbys++)
  }
}
