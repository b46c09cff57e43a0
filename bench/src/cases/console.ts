import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { listenConsole, type RecordFilter, searchTopic, Walrus } from 'walrus-log'
import { atLeast, atMost, type Figure, figureOf } from '../figure.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

const RECORDS = 10_000_000
const TOPICS = 1000
const LARGE_BYTES = 16 * 1024 * 1024
const APPEND_WINDOW_MS = 4000
const APPEND_ROUNDS = 11
const SCAN_MAP = new URL('../workers/scan-map.js', import.meta.url)

const orderOf = (order: number) => ({
  order,
  customer: `c${order % 1_000_003}@example.org`,
  country: 'DE',
  cents: order % 20_000,
})

async function fill(settings: Settings, directory: string): Promise<number> {
  await using walrus = await Walrus.open(directory, { durability: 'os' })
  const orders = await walrus.topic('orders', { codec: 'json', partitions: 4 })
  const producer = orders.producer()
  const count = scaled(settings, RECORDS, 1000)
  for (let number = 0; number < count; number++) {
    const order = orderOf(number)
    while (!producer.send(order, { key: order.customer })) await producer.ready()
  }
  await producer.close()
  await orders
    .consumer('invoicing', { to: 10 })
    .each(() => Promise.reject(new Error('no tax rate')), { deadLetters: 'orders.dead' })
  const large = (await walrus.topic('large', { codec: 'json' })).producer()
  await large.append({ lines: Array.from({ length: LARGE_BYTES / 16 - 1 }, () => 'a long record') })
  for (let number = 0; number < scaled(settings, TOPICS); number++) {
    const small = (await walrus.topic(`tenant-${number}`, { codec: 'json' })).producer()
    await small.append(orderOf(number))
    await small.close()
  }
  return count
}

/** Each view's name, URL, and a selector that matches once its data has loaded. */
const VIEWS = [
  ['overview', '#/', '.box'],
  ['topics', '#/topics', 'tbody tr'],
  ['records', '#/topic?topic=orders', 'tbody tr'],
  ['large-list', '#/topic?topic=large', 'tbody tr'],
  ['large-record', '#/record?topic=large&partition=0&offset=0', '.value'],
  ['group', '#/group?topic=orders&group=invoicing', '.figures'],
  ['dead-letters', '#/letters?topic=orders.dead', 'tbody tr'],
  ['key', '#/find?key=c7@example.org', 'progress[max], .timeline li'],
]

/** Checks for the selector on every frame, and resolves one frame after it matches. Playwright's own wait slows to two polls per second. */
const untilShown = (selector: string): string => `new Promise((resolve, reject) => {
  const look = () => requestAnimationFrame(document.querySelector(${JSON.stringify(selector)}) ? resolve : look)
  look()
  setTimeout(reject, 30_000, new Error('the view did not appear'))
})`

/** Times each view cold, with a new console and a new page. */
async function firstViews(settings: Settings, directory: string, browser: Browser): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const [name, hash, selector] of VIEWS) {
    const values: number[] = []
    for (let round = 0; round < Math.min(settings.rounds, 3); round++) {
      await using walrus = await Walrus.open(directory, { readOnly: true })
      await using server = await listenConsole(walrus)
      await using page = await browser.newPage()
      const beganMs = performance.now()
      await page.goto(server.url + hash, { waitUntil: 'commit' })
      await page.evaluate(untilShown(selector))
      values.push(performance.now() - beganMs)
    }
    figures.push(figureOf({ name: `console/view-${name}`, unit: 'ms', against: null, values, target: atMost(1000) }))
  }
  return figures
}

const SEARCHES: [string, RecordFilter][] = [
  ['key', { key: 'c7@example.org' }],
  ['grep', { grep: 'c777777@' }],
  ['where-text', { where: ['customer=c7@example.org'] }],
  ['where-number', { where: ['order=777777'] }],
  // Every record contains the digit 7, so the search has to decode every value.
  ['where-digit', { where: ['order=7'] }],
]

async function searches(settings: Settings, directory: string, count: number): Promise<Figure[]> {
  // A log keeps scan threads for only one module, so the scan and the search each open the log separately.
  await using scanning = await Walrus.open(directory, { readOnly: true })
  await using searching = await Walrus.open(directory, { readOnly: true })
  const rateOf = async (run: () => Promise<unknown>): Promise<number> => {
    const beganMs = performance.now()
    await run()
    return (count * 1000) / (performance.now() - beganMs)
  }
  const figures: Figure[] = []
  for (const [name, filter] of SEARCHES) {
    const [values, baselines]: number[][] = [[], []]
    for (let round = 0; round < settings.rounds; round++) {
      baselines.push(
        await rateOf(() => scanning.scan('orders', SCAN_MAP, { reduce: (sum: number, part) => sum + part })),
      )
      values.push(
        await rateOf(async () => {
          const { end, searched } = await searchTopic(searching, 'orders', filter)
          if (end !== 'complete' || searched !== count)
            throw new Error(`the search ended as ${end}, after ${searched} records`)
        }),
      )
    }
    const against = 'a scan that only looks at the length of each value'
    figures.push(
      figureOf({ name: `console/search-${name}`, unit: 'records/s', against, values, baselines, target: atLeast(0.5) }),
    )
  }
  return figures
}

/** The application sends at full speed on the console's thread, and shares the cores with the browser. */
async function appends(settings: Settings, directory: string, browser: Browser): Promise<Figure> {
  await using walrus = await Walrus.open(directory, { durability: 'os' })
  await using server = await listenConsole(walrus)
  await using page = await browser.newPage()
  const topic = await walrus.topic('live', {
    codec: 'json',
    segmentBytes: 64 * 1024 * 1024,
    retention: { bytes: 128 * 1024 * 1024 },
  })
  const producer = topic.producer()
  await page.goto(`${server.url}#/topics`)
  await page.locator('tbody tr').first().waitFor()
  await page.getByText('so far').waitFor({ state: 'detached', timeout: 0 })
  const rateWith = async (url: string): Promise<number> => {
    await page.goto(url)
    if (url !== 'about:blank') await page.getByText('Live').first().waitFor()
    const beganMs = performance.now()
    let count = 0
    while (performance.now() - beganMs < scaled(settings, APPEND_WINDOW_MS, 50)) {
      for (const end = count + 1000; count < end; count++) while (!producer.send(orderOf(count))) await producer.ready()
      await new Promise(setImmediate)
    }
    await producer.flush()
    return (count * 1000) / (performance.now() - beganMs)
  }
  const [values, baselines]: number[][] = [[], []]
  for (let round = 0; round < scaled(settings, APPEND_ROUNDS); round++) {
    baselines.push(await rateWith('about:blank'))
    values.push(await rateWith(`${server.url}#/topic?topic=live&tail=1`))
  }
  return figureOf({
    name: 'console/appends',
    unit: 'records/s',
    against: 'the same without an open page',
    values,
    baselines,
    target: atLeast(0.95),
  })
}

async function run(settings: Settings): Promise<Figure[]> {
  const directory = join(settings.directory, 'console')
  const { chromium } = await import('playwright-core')
  const args = ['--disable-background-networking', '--disable-component-update', '--disable-sync']
  await using browser = await chromium.launch({
    executablePath: process.env['WALRUS_CHROMIUM'] || '/usr/bin/chromium',
    args,
  })
  try {
    const count = await fill(settings, directory)
    return [
      ...(await firstViews(settings, directory, browser)),
      ...(await searches(settings, directory, count)),
      await appends(settings, directory, browser),
    ]
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

export const webConsole: Case = {
  name: 'console',
  about:
    'the web console on 10 million records and 1,000 topics: first views, searches, and what a live tail costs; needs Chromium',
  isOptional: true,
  run,
}
