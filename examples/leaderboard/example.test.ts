import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import { copied } from '../support/copied.js'

interface Place {
  player: string
  points: number
  games: number
}

test('the page receives the top players, and is updated when their scores change', async () => {
  const child = spawn(process.execPath, [join(copied(import.meta.url), 'main.js')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const closed = once(child, 'close')
  const lines: string[] = []
  const output = createInterface(child.stdout).on('line', (line) => lines.push(line))
  await once(output, 'line')
  const address = lines[0].match(/http:\S+/)?.[0] ?? ''

  expect(await (await fetch(address)).text()).toContain('<h1>Leaderboard</h1>')
  const boards: Place[][] = []
  for await (const board of boardsAt(`${address}events`)) {
    boards.push(board)
    if (boards.length === 3) break
  }
  const sums = boards.map((board) => board.reduce((sum, { points }) => sum + points, 0))
  expect(sums[0]).toBeGreaterThan(0)
  expect(sums[2]).toBeGreaterThan(sums[0])
  for (const board of boards) {
    const points = board.map((place) => place.points)
    expect(points).toEqual([...points].sort((left, right) => right - left))
  }

  child.kill('SIGINT')
  expect(await closed).toEqual([0, null])
  expect(lines.slice(1).join('\n')).toMatch(/^1\. \w+ +[\d,]+ points in \d+ games\n2\. .*\n3\. /)
})

async function* boardsAt(url: string): AsyncGenerator<Place[], void, undefined> {
  const response = await fetch(url)
  let text = ''
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    const events = text.split('\n\n')
    text = events.pop() ?? ''
    for (const event of events) yield JSON.parse(event.replace(/^data: /, ''))
  }
}
