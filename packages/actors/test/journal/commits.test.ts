import { expect, test } from 'vitest'
import { type Commit, Commits } from '#actors/journal/commits.js'

type Told = { of: number; state?: readonly number[]; error?: string }

/** Commands with one or two events each, and a question behind each of them. Everybody who waits says what he was told. */
function decide(commands: number): {
  commits: Commits<readonly number[], number>
  told: Told[]
  open: Commit<readonly number[], number>[]
} {
  const told: Told[] = []
  const commits = new Commits<readonly number[], number>([], { apply: (state, event) => [...state, event] })
  const open: Commit<readonly number[], number>[] = []
  const wait = (of: number) =>
    commits.wait({
      release: (state) => told.push({ of, state }),
      fail: (error) => told.push({ of, error: error.message }),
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
  return { commits, told, open }
}

const eventsUpTo = (command: number): number[] =>
  Array.from({ length: Math.floor(command) + 1 }, (_, at) => (at % 2 === 0 ? [at] : [at, at + 0.5])).flat()

function* permutations(left: readonly number[]): Generator<number[]> {
  if (left.length === 0) yield []
  for (const first of left) {
    for (const rest of permutations(left.filter((other) => other !== first))) yield [first, ...rest]
  }
}

test('whatever order appends end in, and whichever fail: answers come in order, each after all that it shows, none after a failure', () => {
  const COMMANDS = 4
  const numbers = Array.from({ length: COMMANDS }, (_, number) => number)
  let runs = 0
  for (const order of permutations(numbers)) {
    for (let failing = 0; failing < 1 << COMMANDS; failing++) {
      const isFailing = (command: number) => (failing & (1 << command)) !== 0
      const { commits, told, open } = decide(COMMANDS)
      const ended = new Set<number>()
      for (const command of order) {
        const before = told.length
        const failure = commits.settle(open[command], isFailing(command) ? new Error(`append ${command}`) : undefined)
        ended.add(command)
        // The longest run of appends from the first that have all ended well; the failed one behind it, if it has ended.
        let durable = 0
        while (durable < COMMANDS && ended.has(durable) && !isFailing(durable)) durable++
        const hasFailed = durable < COMMANDS && ended.has(durable)
        const released = told.filter(({ state }) => state !== undefined)
        expect(released).toEqual(
          numbers.slice(0, durable).flatMap((of) => [
            { of, state: eventsUpTo(of) },
            { of: of + 0.25, state: eventsUpTo(of) },
          ]),
        )
        const refused = told.filter(({ error }) => error !== undefined)
        expect(refused.length).toBe(hasFailed ? 2 * (COMMANDS - durable) : 0)
        for (const { error } of refused) expect(error).toBe(`append ${durable}`)
        expect(failure?.message).toBe(hasFailed && told.length > before ? `append ${durable}` : undefined)
        expect(commits.failure !== undefined).toBe(hasFailed)
      }
      expect(told.length).toBe(2 * COMMANDS)
      runs++
    }
  }
  expect(runs).toBe(24 * 16)
})

test('a command that throws leaves nothing behind', () => {
  const { commits, told, open } = decide(1)
  commits.begin()
  commits.add([10, 11])
  commits.wait({ release: () => told.push({ of: 10 }), fail: (error) => told.push({ of: 10, error: error.message }) })
  expect(commits.state).toEqual([0, 10, 11])
  commits.abort(new Error('refused'))
  expect(commits.state).toEqual([0])
  expect(told).toEqual([{ of: 10, error: 'refused' }])
  commits.settle(open[0])
  expect(told.slice(1)).toEqual([
    { of: 0, state: [0] },
    { of: 0.25, state: [0] },
  ])
})

test('an event that apply refuses is not added, nor those given with it', () => {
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

test('what waits for nothing is released at once, and nothing is taken after a failure', () => {
  const { commits, told, open } = decide(1)
  commits.settle(open[0])
  told.length = 0
  const wait = () =>
    commits.wait({ release: () => told.push({ of: 1 }), fail: (error) => told.push({ of: 1, error: error.message }) })
  wait()
  expect(told).toEqual([{ of: 1 }])
  commits.begin()
  commits.add([5])
  commits.settle(commits.end()!, new Error('disk'))
  wait()
  expect(told.at(-1)).toEqual({ of: 1, error: 'disk' })
  commits.begin()
  expect(() => commits.add([6])).toThrow('disk')
  commits.abort(new Error('disk'))
  expect(commits.isDurable).toBe(false)
})
