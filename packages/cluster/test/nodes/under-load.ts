import { afterAll, expect } from 'vitest'
import { TextConnection } from '../support/text-connection.js'
import { Load } from './load.js'
import { NodeProcesses, type StartNodeOptions, until } from './node-processes.js'

/** Nodes, and clients that append entries to one of their topics. */
export interface UnderLoad {
  nodes: NodeProcesses
  topic: string
  load: Load
}

async function put(nodes: NodeProcesses, id: number, request: string): Promise<string | undefined> {
  const connection = new TextConnection(nodes.places.get(id)!.clientPort)
  try {
    return (await connection.ask(request))[0]
  } finally {
    connection.socket.destroy()
  }
}

async function loaded(nodes: NodeProcesses, topic: string): Promise<UnderLoad> {
  expect(await put(nodes, 1, `REGISTER ${topic}`)).toBe('OK')
  const load = new Load(nodes, topic)
  await load.more(50)
  return { nodes, topic, load }
}

/** Starts three nodes and puts them under load. */
export async function begin(): Promise<UnderLoad> {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  return loaded(nodes, 'flights')
}

/** Three nodes shared by all tests of a file. Each test starts its own load, ends it with `settle`, and leaves all three running. */
export function sharedNodes(options: StartNodeOptions = {}): () => Promise<UnderLoad> {
  const cleaning: (() => Promise<void> | void)[] = []
  let nodes: NodeProcesses | undefined
  let topics = 0
  afterAll(async () => {
    const ended = nodes === undefined ? [] : await nodes.stop(...nodes.running.keys())
    for (const clean of cleaning.reverse()) await clean()
    for (const { code, stderr } of ended) expect(code, stderr).toBe(0)
  })
  return async () => {
    if (nodes === undefined) {
      nodes = new NodeProcesses((clean) => cleaning.push(clean))
      await nodes.startAll(3, options)
    } else nodes.reportFailure()
    return loaded(nodes, `flights-${++topics}`)
  }
}

/** Stops the load, and checks that the topic accepts a new entry and that every replica has all entries. */
export async function settle({ nodes, topic, load }: UnderLoad): Promise<void> {
  await load.more(50)
  await load.stop()
  const last = `${0} ${Number.MAX_SAFE_INTEGER}`
  await until(
    'a new entry is accepted',
    async () => (await put(nodes, [...nodes.running.keys()][0]!, `PUT ${topic} ${last}`)) === 'OK',
  )
  const { topics } = await nodes.status([...nodes.running.keys()][0]!)
  const { copies } = topics.find(({ name }) => name === topic)!.partitions[0]!
  expect(copies).toHaveLength(3)
  for (const id of copies) {
    const values = await until(`node ${id} has all entries`, async () => {
      const found = await nodes.valuesAt(id, topic)
      return found.at(-1) === last && found
    })
    load.check(values, `node ${id}`)
  }
}

/** Like `settle`, and then stops the nodes. */
export async function finish(underLoad: UnderLoad): Promise<void> {
  await settle(underLoad)
  const { nodes } = underLoad
  for (const { code, stderr } of await nodes.stop(...nodes.running.keys())) expect(code, stderr).toBe(0)
}
