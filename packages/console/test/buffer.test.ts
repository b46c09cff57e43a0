import { expect, onTestFinished, test } from 'vitest'
import { listenConsole, Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { measurementsOf } from '../../actors/dist/views/measurements.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { sharedBrowser, shows, visit } from './support/browser.js'

const browse = sharedBrowser()

/** A batch of 2 KiB in a buffer of 1 KiB, which the group `sink` has not committed. */
async function openFull(): Promise<Walrus> {
  const walrus = await Walrus.open(temporaryDirectory(), { writers: 'inline' })
  onTestFinished(() => walrus.close())
  const topic = await walrus.topic('rows', { bufferBytes: 1024 })
  await topic.consumer('sink', { checkpoint: 'manual' }).read(1)
  await topic.append(new Uint8Array(2048 - 96 - 16))
  await topic.stats()
  return walrus
}

test('the metrics show how full a buffer is', async () => {
  const measured = measurementsOf(await (await openFull()).inspect())
  expect(measured.get('walrus_buffer_bytes')).toEqual([{ value: 2048, labels: { topic: 'rows' } }])
  expect(measured.get('walrus_buffer_fill_ratio')).toEqual([{ value: 2, labels: { topic: 'rows' } }])
})

test.skipIf(!hasChromium)('the console shows how full a buffer is, and names its slowest group', async () => {
  await using server = await listenConsole(await openFull())
  const page = await browse(server.url)
  await shows(page.getByRole('region', { name: 'Needs attention' }), /rows is full\s+.*until sink catches up/)
  await visit(page, 'details?topic=rows')
  await shows(page, /200% of 1.0 KiB/)
})
