import { expect, test } from 'vitest'
import { quietCluster } from './quiet-cluster.js'

/** Starts three nodes. `news` returns what they have logged about each other since `news` was last called. */
async function logging() {
  const { world, lines } = await quietCluster(3)
  await world.pass(3000)
  lines.length = 0
  const news = async (): Promise<string[]> => {
    await world.pass(8000)
    const found = lines.splice(0).map((line) => /node \d: node \d (does not answer|is back|has stopped)$/.exec(line))
    return found.flatMap((match) => match?.[0] ?? []).sort()
  }
  return { world, node: world.nodes[2], news }
}

const both = (what: string): string[] => [`node 1: node 3 ${what}`, `node 2: node 3 ${what}`]

test('each node logs once when a peer dies, and once when it returns', async () => {
  const { world, node, news } = await logging()
  world.kill(node, true)
  expect(await news()).toEqual(both('does not answer'))
  world.start(node)
  await world.pass(8000)
  expect(await news()).toEqual(both('is back'))
})

test('a planned stop is logged as a stop rather than a failure', async () => {
  const { world, node, news } = await logging()
  await world.settled('the node has stopped', world.stop(node))
  expect(await news()).toEqual(both('has stopped'))
})

test('a node that resumes after a freeze does not report its peers as unresponsive', async () => {
  const { world, node, news } = await logging()
  world.pause(node)
  expect(await news()).toEqual(both('does not answer'))
  world.unpause(node)
  expect(await news()).toEqual(both('is back'))
})
