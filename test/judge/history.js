// The history: what the applications called, and what they were told. They write it, and the checkers read it.
//
// An application writes a call to its file before it makes the call. A call that a kill cuts off therefore has an unknown outcome.

import { openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import path from 'node:path'

/** The number of partitions of each topic. The stage reads `left`, and writes `copy` and `audit`. The job writes `ticks`. */
export const TOPICS = { left: 3, right: 2, copy: 3, audit: 2, ticks: 1 }
/** The partitions to which the clients write. */
export const KEYS = ['left/0', 'left/1', 'left/2', 'right/0', 'right/1']
export const TICK_MS = 1000
/** Of the job queue. Each worker alone could run as many. */
export const CONCURRENCY = 3

/**
 * @typedef {'ok' | 'fail' | 'unknown'} Outcome `fail` promises that the call had no effect
 * @typedef {[key: string, value: string]} Write every value is unique
 * @typedef {[offset: number, value: string]} Entry
 * @typedef {{ id: number, outcome: Outcome, callUs: number, endUs?: number, error?: string }} Call
 */
/**
 * @typedef {object} WriterFields
 * @property {'send' | 'transaction' | 'kafka'} kind a plain append, a native transaction, or one of Kafka's
 * @property {Write[]} writes
 * @property {number} [committingUs] when the commit began
 * @property {number} [offset] the result of a send
 * @property {number[]} [provisional] the offsets that Kafka's producer was told
 * @property {boolean} [isFenced] a successor had started before the commit
 * @typedef {Call & WriterFields} Writer
 */
/**
 * @typedef {object} PollFields
 * @property {'poll'} kind
 * @property {string} key
 * @property {number} from
 * @property {Entry[]} records
 * @property {boolean} [isWhole] the read reached the end of the partition
 * @property {number} [transaction] the id of the transaction during which it ran
 * @typedef {Call & PollFields} Poll
 */
/**
 * A call of an entity that serves as a register or a counter. `porcupine/main.go` reads these fields.
 *
 * @typedef {object} CellFields
 * @property {'cell'} kind
 * @property {number} client
 * @property {string} key
 * @property {'read' | 'write' | 'cas' | 'add' | 'delete'} f
 * @property {number} arg
 * @property {number} expected
 * @property {number} out
 * @property {boolean} [isFinal] read after all other calls had ended
 * @typedef {Call & CellFields} CellCall
 */
/** @typedef {{ writers: Writer[], polls: Poll[], final: Record<string, Entry[]> }} QueueHistory `final` holds each partition's last contents */
/**
 * @typedef {number | 'cancelled' | 'failed' | 'missing'} JobEnd a number is the id of the run that has given the result
 * @typedef {Call & { kind: 'add' | 'cancel' | 'result', key: string, out?: JobEnd | boolean | undefined }} JobCall the `out` of an add is `isNew`
 * @typedef {Call & { kind: 'run', key: string, input: number, seat: number }} JobRun a call of the handler
 * @typedef {object} JobHistory
 * @property {JobCall[]} jobCalls
 * @property {JobRun[]} runs
 * @property {Record<string, { input: number | undefined, end: JobEnd }>} finalJobs
 * @property {{ seat: number, beginUs: number, endUs: number }[]} disturbances when applications were killed, frozen or cut off, in order
 */
/** @typedef {QueueHistory & JobHistory & { cells: CellCall[] }} History */
/** @typedef {Writer | Poll | CellCall | JobCall | JobRun} AnyCall */

/** A monotonic clock that all processes of a machine share. */
export const nowUs = () => Number(process.hrtime.bigint() / 1000n)

/** Writes the history of one process. Each line is a part of a call, and later lines add to earlier ones with the same id. */
export class Recorder {
  #file

  /** @param {string} directory @param {number} life unique to the process */
  constructor(directory, life) {
    this.#file = openSync(path.join(directory, `history-${life}.jsonl`), 'a')
  }

  /** @param {number} id @param {Partial<AnyCall>} fields */
  begin(id, fields) {
    this.#write({ id, outcome: 'unknown', callUs: nowUs(), ...fields })
  }

  /** @param {number} id */
  committing(id) {
    this.#write({ id, committingUs: nowUs() })
  }

  /** @param {number} id @param {Outcome} outcome @param {Partial<AnyCall>} [fields] */
  end(id, outcome, fields) {
    this.#write({ id, outcome, endUs: nowUs(), ...fields })
  }

  /** @param {object} line */
  #write(line) {
    writeSync(this.#file, `${JSON.stringify(line)}\n`)
  }
}

/** Reads the calls of all processes. @param {string} directory @returns {Omit<History, 'final' | 'finalJobs' | 'disturbances'>} */
export function readCalls(directory) {
  /** @type {Map<number, AnyCall>} */
  const byId = new Map()
  for (const name of readdirSync(directory).filter((name) => name.endsWith('.jsonl'))) {
    // The last piece is empty, or a line that is still being written.
    for (const line of readFileSync(path.join(directory, name), 'utf8').split('\n').slice(0, -1)) {
      const fields = JSON.parse(line)
      byId.set(fields.id, { ...byId.get(fields.id), ...fields })
    }
  }
  const calls = [...byId.values()]
  return {
    writers: calls.filter((call) => 'writes' in call),
    polls: calls.filter((call) => call.kind === 'poll'),
    cells: calls.filter((call) => call.kind === 'cell'),
    jobCalls: /** @type {JobCall[]} */ (calls.filter(({ kind }) => ['add', 'cancel', 'result'].includes(kind))),
    runs: calls.filter((call) => call.kind === 'run'),
  }
}
