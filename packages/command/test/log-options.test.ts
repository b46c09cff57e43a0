import { expect, test } from 'vitest'
import { reservePort } from '../../cluster/test/support/ports.js'
import { walrus } from './support/walrus-command.js'

const deadAddress = async (): Promise<string> => `127.0.0.1:${await reservePort()}`

test.each([
  ['verify', /verify works on files, not on a cluster; run it on a node's host/],
  ['backup copy --dir data', /--cluster and --dir name two logs/],
  ['dump 0.log', /dump works on files, not on a cluster; run it on a node's host/],
  ['topics --dir data', /--cluster and --dir name two logs/],
  ['ingest a.ndjson --namespace n', /--cluster and --namespace name two logs/],
])('walrus %s refuses --cluster, and says what to do', async (words, message) => {
  const { code, stdout, stderr } = await walrus([...words.split(' '), '--cluster', await deadAddress()])
  expect({ code, stdout, stderr }).toEqual({ code: 2, stdout: '', stderr: expect.stringMatching(message) })
})

test.each([
  ['topics --timeout 1', /--timeout is for --cluster/],
  ['topics --cluster nowhere', /Expected HOST:PORT/],
])('walrus %s is refused', async (words, message) => {
  expect(await walrus(words.split(' '))).toMatchObject({ code: 2, stderr: expect.stringMatching(message) })
})

test.each(['topics', 'ingest a.ndjson'])('walrus %s reports that nothing listens at --cluster', async (words) => {
  const { code, stderr } = await walrus([...words.split(' '), '--cluster', await deadAddress()])
  expect([code, stderr]).toEqual([1, expect.stringMatching(/^NOT_CONNECTED: .*connection refused/)])
})
