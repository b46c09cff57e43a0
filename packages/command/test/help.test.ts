import { expect, test } from 'vitest'
import { walrus } from './support/walrus-command.js'

test('--help shows subcommands below their commands, in sections', async () => {
  const { stdout } = await walrus(['--help'])
  expect(stdout).toMatch(
    /\nAdministration\n(.+\n)* {2}group +inspect.*\n {4}list .*\n {4}describe .*\n {4}in-flight .*\n {4}retry .*\n {4}fail .*\n {4}pause .*\n {4}resume .*\n {4}reset .*\n {4}delete /,
  )
  expect(stdout.split('\n').filter((line) => line.length > 100)).toEqual([])
})

test("--help lists the text protocol commands separately, and explains that 'get' consumes entries while 'read' does not", async () => {
  const [, section] = (await walrus(['--help'])).stdout.split('\nText protocol of the original Walrus')
  expect(section).toContain("'get' consumes an entry for every client. To look at records, use 'read'.")
  expect(section.match(/(?<=^ {2})[a-z]+/gm)).toEqual(['register', 'put', 'get', 'state', 'metrics', 'repl'])
  const { stdout } = await walrus(['get', '--help'])
  expect(stdout).toMatch(/consumes the entry for every client.*'walrus read /s)
})
