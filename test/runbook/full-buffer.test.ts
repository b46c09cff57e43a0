import { expect, onTestFinished, test } from 'vitest'
import { listenConsole, Walrus } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { row, section } from './pages.js'

const steps = section('runbook.md', 'A buffer is full')

test(`${row('`TOPIC_FULL`').title}: the commands find the slowest group, and raise the limit`, async () => {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => log.close())
  await using _console = await listenConsole(log, { port: 0 })
  const topic = await log.topic('rows', { codec: 'utf8', bufferBytes: 1 })
  await topic.consumer('sink', { checkpoint: 'manual' }).read(1)
  await topic.pauseGroup('sink')
  await topic.append('first')
  await expect(topic.append('second')).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  async function run(line: string): Promise<string> {
    const words = line.replace('TOPIC', 'rows').replace('GROUP', 'sink').replace('BYTES', '4096').split(' ')
    const { code, stdout, stderr } = await walrus([...words.slice(1), '--dir', dir])
    expect(code, stderr).toBe(0)
    return stdout
  }
  expect(await run(steps.command('walrus topic describe'))).toContain('its slowest group is sink')
  expect(await run(steps.command('walrus group describe'))).toContain('paused')
  await run(steps.command('walrus topic alter'))
  expect(await topic.append('second')).toMatchObject({ offset: 1 })
})
