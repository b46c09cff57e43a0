import { queueMicrotask } from '../../runtime/timers.js'
import type { KernelServices } from './contract.js'
import { type AskFlag, type Envelope, flagOf } from './envelope.js'
import { Cancelled } from './errors.js'

interface OpenSignal {
  readonly controller: AbortController
  unwatch?: () => void
}

/** The signals of the running handlers that have called `askSignal`. */
export class AskSignals {
  readonly #services: KernelServices
  readonly #open = new WeakMap<Envelope, OpenSignal>()

  constructor(services: KernelServices) {
    this.#services = services
  }

  signalOf(envelope: Envelope): AbortSignal {
    let open = this.#open.get(envelope)
    if (open === undefined) {
      open = { controller: new AbortController() }
      this.#open.set(envelope, open)
      const flag = flagOf(envelope)
      if (flag !== undefined) this.#follow(envelope, open, flag)
    }
    return open.controller.signal
  }

  /** Called before a cancellable ask is answered, because the asker then lowers its flag. With a reason, also aborts the signal. */
  close(envelope: Envelope, reason?: Error): void {
    const open = this.#open.get(envelope)
    if (open === undefined) return
    this.#open.delete(envelope)
    open.unwatch?.()
    if (reason !== undefined) open.controller.abort(reason)
  }

  #follow(envelope: Envelope, open: OpenSignal, flag: AskFlag): void {
    const { askFlags } = this.#services
    const { signal } = open.controller
    const isOpen = (): boolean => this.#open.get(envelope) === open
    const cancel = (): void => this.close(envelope, new Cancelled())
    // A handler that computes lets no event through, so the signal reads the flag itself.
    const isAborted = (): boolean => {
      if (!askFlags.isRaised(flag) && isOpen()) cancel()
      return Reflect.get(Object.getPrototypeOf(signal), 'aborted', signal)
    }
    const throwIfAborted = (): void => {
      if (isAborted()) throw signal.reason
    }
    Object.defineProperties(signal, { aborted: { get: isAborted }, throwIfAborted: { value: throwIfAborted } })
    // Only a handler that awaits is still running by then.
    queueMicrotask(() => {
      if (isOpen() && !isAborted()) open.unwatch = askFlags.whenLowered(flag, cancel)
    })
  }
}
