import { expect, test } from 'vitest'
import { Commits, type JournalCommit } from '#actors/journal/commits.js'

type Outcome = { of: number; state?: readonly number[]; error?: string }

/** Runs commands of one or two events, each followed by a query. Every waiter records its outcome. */
function decide(commands: number): {
  commits: Commits<readonly number[], number>
  outcomes: Outcome[]
  open: JournalCommit<readonly number[], number>[]
} {
  const outcomes: Outcome[] = []
  const commits = new Commits<readonly number[], number>([], { apply: (state, event) => [...state, event] })
  const open: JournalCommit<readonly number[], number>[] = []
  const wait = (of: number) =>
    commits.wait({
      release: (state) => outcomes.push({ of, state }),
      fail: (error) => outcomes.push({ of, error: error.message }),
    })
  for (let command = 0; command < commands; command++) {
    commits.begin()
    commits.add(command % 2 === 0 ? [command] : [command, command + 0.5])
    wait(command)
    open.push(commits.end()!)
    commits.begin()
    wait(command + 0.25)
    expect(commits.end()).toBeUndefined()
  }
  return { commits, outcomes, open }
}

const eventsUpTo = (command: number): number[] =>
  Array.from({ length: Math.floor(command) + 1 }, (_, at) => (at % 2 === 0 ? [at] : [at, at + 0.5])).flat()

function* permutations(left: readonly number[]): Generator<number[]> {
  if (left.length === 0) yield []
  for (const first of left) {
    for (const rest of permutations(left.filter((other) => other !== first))) yield [first, ...rest]
  }
}

test('replies stay in order, reflect only durable events and stop at a failure, no matter how the appends complete or fail', () => {
  const COMMANDS = 4
  const numbers = Array.from({ length: COMMANDS }, (_, number) => number)
  let runs = 0
  for (const order of permutations(numbers)) {
    for (let failing = 0; failing < 1 << COMMANDS; failing++) {
      const isFailing = (command: number) => (failing & (1 << command)) !== 0
      const { commits, outcomes, open } = decide(COMMANDS)
      const ended = new Set<number>()
      for (const command of order) {
        const before = outcomes.length
        const failure = commits.settle(open[command], isFailing(command) ? new Error(`append ${command}`) : undefined)
        ended.add(command)
        // Count the leading appends that have succeeded, and check whether the next one has failed.
        let durable = 0
        while (durable < COMMANDS && ended.has(durable) && !isFailing(durable)) durable++
        const hasFailed = durable < COMMANDS && ended.has(durable)
        const released = outcomes.filter(({ state }) => state !== undefined)
        expect(released).toEqual(
          numbers.slice(0, durable).flatMap((of) => [
            { of, state: eventsUpTo(of) },
            { of: of + 0.25, state: eventsUpTo(of) },
          ]),
        )
        const refused = outcomes.filter(({ error }) => error !== undefined)
        expect(refused.length).toBe(hasFailed ? 2 * (COMMANDS - durable) : 0)
        for (const { error } of refused) expect(error).toBe(`append ${durable}`)
        expect(failure?.message).toBe(hasFailed && outcomes.length > before ? `append ${durable}` : undefined)
        expect(commits.failure !== undefined).toBe(hasFailed)
        expect(commits.state).toEqual(eventsUpTo((hasFailed ? durable : COMMANDS) - 1))
      }
      expect(outcomes.length).toBe(2 * COMMANDS)
      runs++
    }
  }
  expect(runs).toBe(24 * 16)
})

test('a command that throws leaves the state unchanged', () => {
  const { commits, outcomes, open } = decide(1)
  commits.begin()
  commits.add([10, 11])
  commits.wait({
    release: () => outcomes.push({ of: 10 }),
    fail: (error) => outcomes.push({ of: 10, error: error.message }),
  })
  expect(commits.state).toEqual([0, 10, 11])
  commits.abort(new Error('refused'))
  expect(commits.state).toEqual([0])
  expect(outcomes).toEqual([{ of: 10, error: 'refused' }])
  commits.settle(open[0])
  expect(outcomes.slice(1)).toEqual([
    { of: 0, state: [0] },
    { of: 0.25, state: [0] },
  ])
})

test('if apply throws on an event, no event of the same call is added', () => {
  const commits = new Commits<number, number>(0, {
    apply(state, event) {
      if (event < 0) throw new RangeError('negative')
      return state + event
    },
  })
  commits.begin()
  commits.add([1])
  expect(() => commits.add([2, -1])).toThrow('negative')
  expect(commits.state).toBe(1)
  expect(commits.end()?.events).toEqual([1])
})

test('a waiter is released immediately if nothing is pending, and no events are accepted after a failure', () => {
  const { commits, outcomes, open } = decide(1)
  commits.settle(open[0])
  outcomes.length = 0
  const wait = () =>
    commits.wait({
      release: () => outcomes.push({ of: 1 }),
      fail: (error) => outcomes.push({ of: 1, error: error.message }),
    })
  wait()
  expect(outcomes).toEqual([{ of: 1 }])
  commits.begin()
  commits.add([5])
  commits.settle(commits.end()!, new Error('disk'))
  wait()
  expect(outcomes.at(-1)).toEqual({ of: 1, error: 'disk' })
  commits.begin()
  expect(() => commits.add([6])).toThrow('disk')
  commits.abort(new Error('disk'))
  expect(commits.isDurable).toBe(false)
})
