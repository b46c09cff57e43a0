import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, existsSync, mkdirSync, openSync, readFileSync, readSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LineLog } from '#command/output/line-log.js'
import { until } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { commandFile, type RunningCommand, startWalrus } from './support/walrus-command.js'

test("a full pipe does not block the node's logging, and dropped lines are reported once the pipe is read again", async () => {
  const pipe = path.join(temporaryDirectory(), 'pipe')
  execFileSync('mkfifo', [pipe])
  const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK)
  const writer = openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK)
  onTestFinished(() => [reader, writer].forEach(closeSync))
  const log = new LineLog(writer, (count) => `${count} lines were lost`)
  const written = 3000
  for (let line = 0; line < written; line++) log.line(`line ${line} ${'x'.repeat(100)}`)
  await log.end()
  let text = ''
  const read = (): void => {
    const bytes = Buffer.alloc(1024 * 1024)
    try {
      for (let count = 1; count > 0; text += bytes.toString('utf8', 0, count)) count = readSync(reader, bytes)
    } catch (error) {
      expect(error).toMatchObject({ code: 'EAGAIN' })
    }
  }
  for (read(); !text.includes('the last'); read()) {
    log.line('the last')
    await log.end()
  }
  const lines = text.split('\n')
  const dropped = lines.map((line) => /^(\d+) lines were lost$/.exec(line)?.[1] ?? 0)
  const kept = lines.filter((line) => line.startsWith('line '))
  expect(kept.length + dropped.reduce((sum: number, count) => sum + Number(count), 0)).toBeGreaterThanOrEqual(written)
  expect(kept.length).toBeLessThan(written)
})

/** The `script` utility from util-linux runs a command in a terminal. */
const hasScript = spawnSync('script', ['--version']).stdout?.includes('util-linux') === true
const CTRL_S = '\x13'

test.runIf(hasScript)(
  'a node exits on SIGTERM even while output to its terminal is paused',
  { tags: 'deep' },
  async () => {
    const cwd = temporaryDirectory()
    const command = 'read line; echo $$ >out; exec "$NODE" "$WALRUS" serve --client-port 0 --raft-port 0 >>out'
    const env = { ...process.env, SHELL: '/bin/sh', NODE: process.execPath, WALRUS: commandFile }
    const terminal = spawn('script', ['--quiet', '--return', '--command', command, '/dev/null'], { cwd, env })
    const ended = once(terminal, 'exit')
    // Killing the terminal sends SIGHUP to the node.
    onTestFinished(() => void terminal.kill('SIGKILL'))
    terminal.stdin.write(`${CTRL_S}\n`)
    const pid = await until(
      'it is ready',
      async () => /^(\d+)\n.*is ready/.exec(readFileSync(path.join(cwd, 'out'), 'utf8'))?.[1],
    )
    process.kill(Number(pid), 'SIGTERM')
    expect(await ended).toEqual([0, null])
  },
)

test.skipIf(!existsSync('/dev/full'))('a full disk is reported once, and logging continues', async () => {
  const file = openSync('/dev/full', 'a')
  onTestFinished(() => closeSync(file))
  const failures: string[] = []
  const log = new LineLog(file, String, ({ message }) => failures.push(message))
  for (const line of ['one', 'two']) {
    log.line(line)
    await log.end()
  }
  expect(failures).toEqual([expect.stringContaining('ENOSPC')])
})

test('a log file in a missing folder is rejected at startup', async () => {
  const logFile = path.join(temporaryDirectory(), 'no', 'log')
  const { code, stderr } = await startWalrus(['serve', '--log-file', logFile, '--data-dir', temporaryDirectory()]).ended
  expect(code).toBe(2)
  expect(stderr).toMatch(/^INVALID_ARGUMENT: the log file cannot be written .*--log-file\n$/)
})

test('each log line has a time, a level and a node id, as text or as JSON', async () => {
  const begin = (...flags: string[]) => {
    const dataDir = temporaryDirectory()
    // The node warns of a log that it has not adopted.
    mkdirSync(path.join(dataDir, 'default'))
    const ports = ['--client-port', '0', '--raft-port', '0', '--data-dir', dataDir]
    return startWalrus(['serve', '--node-id', '7', ...ports, ...flags])
  }
  const outputOf = async ({ child, output, ended }: RunningCommand) => {
    await until('node 7 is ready', async () => output.stdout.includes('is ready'))
    child.kill('SIGTERM')
    return ended
  }
  const [people, programs] = await Promise.all([begin(), begin('--log-format', 'json')].map(outputOf))
  expect(people.stdout).toMatch(/^node 7 is ready: clients at [^\n]+\n$/)
  const lines = people.stderr.trimEnd().split('\n')
  for (const line of lines) expect(line).toMatch(/^\d{4}-\d\d-\d\dT[\d:.]+Z (info|warn) node 7: \S/)
  const objects = (programs.stdout + programs.stderr).trimEnd().split('\n')
  expect(objects.map((line) => JSON.parse(line))).toEqual([
    expect.objectContaining({ level: 'info', node: 7, event: 'ready', message: expect.stringContaining('is ready') }),
    expect.objectContaining({ level: 'warn', node: 7, message: expect.stringContaining('starts empty') }),
    expect.objectContaining({ level: 'info', node: 7, message: expect.stringMatching(/^stopping/) }),
  ])
})

test('with --log-format json, a startup failure is also logged as JSON', async () => {
  const member = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  onTestFinished(() => void member.close())
  await once(member, 'listening')
  const join = `127.0.0.1:${(member.address() as AddressInfo).port}`
  const flags = ['--log-format', 'json', '--raft-port', '0', '--client-port', '0', '--join', join]
  const command = ['serve', '--data-dir', temporaryDirectory(), '--raft-advertise-host', '0.0.0.0', ...flags]
  const { code, stderr } = await startWalrus(command).ended
  expect(code).toBe(2)
  const last = JSON.parse(stderr.trimEnd().split('\n').at(-1)!)
  expect(last).toMatchObject({ level: 'error', message: expect.stringContaining('--raft-advertise-host') })
})
