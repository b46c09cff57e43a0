import type { Owner } from '../../../core/test/support/virtual-clock.js'

/** One incarnation of a node's extra data thread. It owns timers, sockets and files, and can die or hang independently of its process. */
export class ProgramThread<Program extends Owner = Owner> implements Owner {
  readonly program: Program
  /** The thread's index among the node's data threads. */
  readonly number: number
  /** The thread's index among the actor system's threads. */
  readonly actorThread: number
  hasEnded = false
  isHanging = false

  constructor(program: Program, number: number, actorThread: number) {
    this.program = program
    this.number = number
    this.actorThread = actorThread
  }

  get host(): number {
    return this.program.host
  }

  get isOver(): boolean {
    return this.hasEnded || this.program.isOver
  }

  get isStopped(): boolean {
    return this.isHanging || this.program.isStopped
  }
}
