import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { EVENTUALLY } from '../../packages/core/test/support/waiting.js'
import { prepare } from '../../scripts/prepare.mjs'
import { copied } from '../support/copied.js'

// The example is compiled against the published types.
await prepare({ withTypes: true })

const build = (copy: string) =>
  promisify(execFile)(process.execPath, ['node_modules/typescript/bin/tsc'], { cwd: copy }).catch((error) => error)

function start(copy: string, name: 'web' | 'worker', mailUrl: string) {
  const env = { ...process.env, HOST: '127.0.0.1', PORT: '0', MAIL_URL: mailUrl, WALRUS_DATA_DIR: join(copy, 'data') }
  const child = spawn(process.execPath, [`dist/${name}.js`], { cwd: copy, env })
  const closed = once(child, 'close')
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await closed
  })
  const output = { stdout: '', stderr: '' }
  child.stdout.on('data', (data) => (output.stdout += data))
  child.stderr.on('data', (data) => (output.stderr += data))
  return {
    child,
    printed: (pattern: RegExp) =>
      vi.waitFor(() => pattern.exec(output.stdout)?.[0] ?? expect.fail(output.stdout + output.stderr), EVENTUALLY),
    ended: closed.then(([, signal]) => ({ signal, stderr: output.stderr })),
  }
}

/** A mail server that leaves each answer to the test. */
async function startMailServer() {
  const requests: { to: string; response: ServerResponse }[] = []
  const server = createServer(async (request, response) => requests.push({ to: await text(request), response }))
  onTestFinished(() => void server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    requests,
    responseFor: (to: string) =>
      vi.waitFor(() => requests.find((request) => request.to === to)?.response ?? expect.fail(to), EVENTUALLY),
  }
}

it('on SIGTERM, running jobs and onFailed finish with their providers, and the next worker takes the rest', async () => {
  const copy = copied(import.meta.url)
  expect(await build(copy)).toEqual({ stdout: '', stderr: '' })
  const mail = await startMailServer()
  const history = () => readFileSync(join(copy, 'history.txt'), 'utf8').split('\n').slice(0, -1).sort()
  const web = start(copy, 'web', mail.url)
  const worker = start(copy, 'worker', mail.url)
  const mails = `${await web.printed(/http:\S+(?=\n)/)}/mails`
  const post = (to: unknown) =>
    fetch(mails, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ to }) })
  const add = async (to: string) => ((await (await post(to)).json()) as { id: string }).id
  const get = async (id: string) => (await fetch(`${mails}/${id}`)).json()

  expect((await post(7)).status).toBe(400)
  expect(await get('unknown')).toMatchObject({ statusCode: 404 })
  const [ada, bob] = [await add('ada@example.com'), await add('bob@example.con')]
  const [toAda, toBob] = [await mail.responseFor('ada@example.com'), await mail.responseFor('bob@example.con')]

  worker.child.kill('SIGTERM')
  await worker.printed(/Waiting up to/)
  const eve = await add('eve@example.com')
  toAda.writeHead(204).end()
  toBob.writeHead(404).end()
  // Nest ends the process by raising the signal again.
  expect(await worker.ended).toEqual({ signal: 'SIGTERM', stderr: '' })
  expect(history()).toEqual([expect.stringMatching(/^gave up on bob.*no such address$/), 'sent to ada@example.com'])
  expect(await get(ada)).toEqual({ state: 'done', attempts: 1 })
  expect(await get(bob)).toEqual({ state: 'failed', attempts: 1 })
  expect(await get(eve)).toEqual({ state: 'waiting', attempts: 0 })

  const next = start(copy, 'worker', mail.url)
  const toEve = await mail.responseFor('eve@example.com')
  web.child.kill('SIGTERM')
  expect(await web.ended).toEqual({ signal: 'SIGTERM', stderr: '' })
  toEve.writeHead(204).end()
  next.child.kill('SIGTERM')
  expect(await next.ended).toEqual({ signal: 'SIGTERM', stderr: '' })
  expect(history().slice(1)).toEqual(['sent to ada@example.com', 'sent to eve@example.com'])
  expect(mail.requests).toHaveLength(3)
})

it("a processor or a job that does not fit its queue's types does not compile", async () => {
  const copy = copied(import.meta.url)
  const lines = [
    "import { Mails } from './mails.js'",
    "import { Processor } from './walrus.module.js'",
    '@Processor(Mails) export class Fits { process(_: { to: string }) {} }',
    '@Processor(Mails) export class NeedsMore { process(_: { to: string; cc: string }) {} }',
    '@Processor(Mails) export class HasNoProcess {}',
    'export const add = (mails: Mails) => mails.add({ to: 7 })',
  ]
  writeFileSync(join(copy, 'src/wrong.ts'), lines.join('\n'))
  const { stdout } = await build(copy)
  expect(stdout.match(/^src\S+?\(\d+/gm), stdout).toEqual([4, 5, 6].map((line) => `src/wrong.ts(${line}`))
})
