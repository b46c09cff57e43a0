import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { copied } from '../support/copied.js'

test('the demo prints the URL of its console, deploys the fix on Enter, and removes its log on Ctrl-C', async () => {
  const copy = copied(import.meta.url)
  const child = spawn(process.execPath, [join(copy, 'main.js')], { env: { ...process.env, TMPDIR: copy } })
  onTestFinished(() => void child.kill('SIGKILL'))
  const closed = once(child, 'close')
  let output = ''
  child.stdout.on('data', (text) => (output += text))
  await expect.poll(() => output).toContain('Ctrl-C to stop')
  const [url] = /http:\S+/.exec(output)!
  const [, directory] = /--dir (.+)/.exec(output)!

  expect(await (await fetch(url)).text()).toContain('<title>Walrus</title>')
  const request = { method: 'POST', headers: { 'x-walrus-console': '1' }, body: '{"topic":"orders.dead"}' }
  await expect.poll(async () => (await fetch(`${url}?call=deadLetters`, request)).text()).toContain('"pending":11')
  child.stdin.write('\n')
  await expect.poll(() => output).toContain('Fixed.')

  expect(existsSync(directory)).toBe(true)
  child.kill('SIGINT')
  expect([await closed, existsSync(directory)]).toEqual([[0, null], false])
})
