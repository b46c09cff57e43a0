// @ts-check
import { setTimeout } from 'node:timers/promises'
import { defineActor, transfer } from '#actors/index.js'

/** @typedef {import('#actors/index.js').ActorRef<{ arrive(): void, report(what: unknown): void }>} GateRef */
/** @typedef {import('#actors/index.js').ActorRef<{ note(number: number, bytes?: Uint8Array): void }>} Noter */

/** Only catches hangs. */
const PATIENT = { timeoutMs: 600_000 }

/** A test on simulated threads replaces `end`, because they share the test's process. */
export const threads = {
  /** @type {(thread: number) => void} */
  end: () => process.exit(1),
}

/** A marked buffer whose content `note` can check. @param {number} number */
export const bytesOf = (number, length = 64) => transfer(new Uint8Array(length).fill(number))

/** @param {import('#actors/index.js').ActorContext<object, unknown>} context */
export function callsHandlers(context) {
  const { askSignal, self } = context
  /** @type {(number | string)[]} */
  const seen = []
  /** @type {AbortSignal[]} */
  const signals = []
  /** @type {unknown} */
  let kept
  let isStashing = false

  /** @returns {Promise<void>} */
  function exit() {
    threads.end(self.address.thread)
    return new Promise(() => {})
  }

  /** Two of three messages move a buffer. @param {Noter} to @param {number} from @param {number} until */
  async function feed(to, from, until) {
    for (let number = from; number < until; number++)
      await to.tell.with({ onFull: 'wait' }).note(number, number % 3 === 0 ? undefined : bytesOf(number))
  }

  return {
    args: () => context.args,
    thread: () => self.address.thread,
    /** @param {number} number @param {Uint8Array} [bytes] */
    note(number, bytes) {
      if (isStashing) return context.stash()
      const isIntact = bytes === undefined || (bytes.length > 0 && bytes.every((byte) => byte === number % 256))
      seen.push(isIntact ? number : `${number} is damaged`)
    },
    seen: () => seen,
    /** @param {boolean} isOn */
    setStashing(isOn) {
      isStashing = isOn
      if (!isOn) context.unstashAll()
    },
    pause: () => context.pause(),
    fail() {
      throw Object.assign(new Error('bad input'), { code: 'BAD' })
    },
    exit,

    /** @param {unknown} value */
    keep(value) {
      kept = value
    },
    kept: () => kept,
    /** Keeps the value, so that the test can see whether the answer has emptied it. @param {ArrayBuffer | ArrayBufferView} value */
    giveBack(value) {
      kept = value
      return transfer(value)
    },
    keptBytes: () => /** @type {Uint8Array} */ (kept).byteLength,
    /** @param {{ images: Uint8Array[] }} album */
    giveBackNested({ images }) {
      kept = images[0]
      return new Map([['images', images.map(transfer)]])
    },
    /** @param {SharedArrayBuffer | Int32Array | Uint8Array} memory */
    raise(memory) {
      const view = ArrayBuffer.isView(memory) ? memory : new Int32Array(memory)
      view[0] = 7
    },
    feed,
    /** @param {Noter} to @param {number} from @param {number} until */
    async feedAndExit(to, from, until) {
      await feed(to, from, until)
      return exit()
    },

    /** Keeps the actor busy, but not its thread. @param {GateRef} gate */
    async hold(gate) {
      await gate.ask.with(PATIENT).arrive()
      return self.address.thread
    },
    /** Reports whether its signal had aborted when the gate opened. @param {GateRef} gate */
    async holdWithSignal(gate) {
      const signal = askSignal()
      await gate.ask.with(PATIENT).arrive()
      gate.tell.report(signal.aborted)
    },
    /** @param {GateRef} gate */
    awaitAbort(gate) {
      const signal = askSignal()
      gate.tell.arrive()
      return new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          gate.tell.report(signal.reason.code ?? signal.reason.name)
          reject(signal.reason)
        })
      })
    },
    /** Node wraps the signal's reason in an error of its own. @param {GateRef} gate */
    awaitTimer(gate) {
      gate.tell.arrive()
      return setTimeout(PATIENT.timeoutMs, undefined, { signal: askSignal() })
    },
    /** Never returns to the event loop. @param {Int32Array} begun @param {'aborted' | 'throwIfAborted'} by */
    compute(begun, by) {
      const signal = askSignal()
      Atomics.store(begun, 0, 1)
      if (by === 'throwIfAborted') for (;;) signal.throwIfAborted()
      while (!signal.aborted);
    },
    /** @param {GateRef} [gate] */
    keepSignal(gate) {
      signals.push(askSignal())
      return gate?.ask.with(PATIENT).arrive()
    },
    aborted: () => signals.map((signal) => signal.aborted),
  }
}

export default defineActor(callsHandlers)
