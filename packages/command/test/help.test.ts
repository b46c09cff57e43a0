import { expect, test } from 'vitest'
import { walrus } from './support/walrus-command.js'

test('--help shows subcommands below their commands, in sections', async () => {
  const { stdout } = await walrus(['--help'])
  expect(stdout).toMatch(
    /\nAdministration\n(.+\n)* {2}group +inspect.*\n {4}list .*\n {4}describe .*\n {4}pause .*\n {4}resume .*\n {4}reset .*\n {4}delete /,
  )
  expect(stdout.split('\n').filter((line) => line.length > 100)).toEqual([])
})
