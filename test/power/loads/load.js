/**
 * @typedef {object} Context
 * @property {import('../promises.js').Walrus} walrus
 * @property {import('../promises.js').Promises} promises
 * @property {import('../workplace.js').Job} job
 * @property {(step: () => Promise<unknown>, pauseMsMax?: number) => Promise<never>} forever repeats a step, with random pauses
 */

/**
 * A load opens its topics. `run` then works until the process is killed, and `check` compares a recovered log with the marks.
 *
 * @typedef {(context: Context) => Promise<{ run(): Promise<unknown>, check(): Promise<unknown> }>} Load
 */

export {}
