import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { TextConnection } from '../support/text-connection.js'
import { NodeProcesses } from './node-processes.js'

test("a reader that follows a node's files receives entries as they are committed", async () => {
  const nodes = new NodeProcesses()
  const { clientPort } = await nodes.start(1)
  const connection = new TextConnection(clientPort)
  onTestFinished(() => void connection.socket.destroy())
  expect(await connection.ask('REGISTER trips', 'PUT trips first')).toEqual(['OK', 'OK'])

  const folder = nodes.folderOf(1)
  const log = await Walrus.open(path.dirname(folder), { namespace: path.basename(folder), readOnly: true })
  onTestFinished(() => log.close())
  const values: unknown[] = []
  for await (const batch of (await log.topic('trips')).read({ follow: true })) {
    for (const { value } of batch) values.push(value)
    if (values.length === 1) expect(await connection.ask('PUT trips second')).toEqual(['OK'])
    if (values.length === 2) break
  }
  expect(values).toEqual(['first', 'second'])
  await nodes.stop(1)
})
