import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type ActorRef, ActorSystem } from 'walrus-log'
import { hasChromium, launchChromium } from '../support/chromium.js'
import type { Place } from './board.actor.js'
import type { Page as PageActor } from './page.actor.js'

const placesOf = (players: [string, number][]): Place[] =>
  players.map(([player, points]) => ({ player, points, games: 1 }))

const BOARDS = {
  'ten players': placesOf([
    ['Ada', 170_490],
    ['Grace', 71_179],
    ['Edsger', 54_912],
    ['Barbara', 44_937],
    ['Tony', 44_745],
    ['Leslie', 37_060],
    ['Niklaus', 35_052],
    ['Frances', 29_401],
    ['Ken', 29_253],
    ['Radia', 28_241],
  ]),
  'long names, other scripts, large numbers and zero points': placesOf([
    ['Konstantinos-Alexandros Papadimitropoulos of the Very Long Name', 9_007_199_254_740_991],
    ['Wolfeschlegelsteinhausenbergerdorffwelchevoralternwaren', 8_000_000_000_000_000],
    ['محمد بن موسى الخوارزمي', 7_000_000_000_000],
    ['山田太郎と隣の客はよく柿食う客だと言った人', 1_000_000],
    ['நன்றி ขอบคุณ धन्यवाद', 1_000],
    ['🦭🦭🦭', 2],
    ['<b>&amp;</b>', 1],
    ['', 0],
    ['Nobody', 0],
  ]),
  'many players without a point': placesOf(Array.from({ length: 120 }, (_, n) => [`Player ${n}`, 0])),
}
const VIEWS = [
  { width: 320, colorScheme: 'light' },
  { width: 320, colorScheme: 'dark' },
  { width: 1280, colorScheme: 'light' },
  { width: 1280, colorScheme: 'dark' },
] as const

interface Box {
  text: string
  left: number
  right: number
  top: number
  bottom: number
  /** Brightness of the text and of the page's background, from 0 to 255. */
  brightness: number
  background: number
}

/** The bounding boxes of the page's texts and bars. A bar has no text. */
const boxesOf = (view: Page): Promise<Box[]> =>
  view.locator('body :not(script, template)').evaluateAll((elements) =>
    elements.flatMap((element) => {
      const { documentElement, defaultView } = element.ownerDocument
      const [brightness, background] = [
        defaultView.getComputedStyle(element).color,
        defaultView.getComputedStyle(documentElement).backgroundColor,
      ].map((color) => {
        const [red, green, blue] = color.match(/\d+/g).map(Number)
        return 0.299 * red + 0.587 * green + 0.114 * blue
      })
      const texts = [...element.childNodes].filter((node) => node.nodeName === '#text' && node.data.trim() !== '')
      return (element.childNodes.length === 0 ? [element] : texts).map((part) => {
        const range = element.ownerDocument.createRange()
        range.selectNodeContents(part)
        const { left, right, top, bottom } = (part === element ? element : range).getBoundingClientRect()
        return { text: part.textContent, left, right, top, bottom, brightness, background }
      })
    }),
  )

const overlaps = (one: Box, other: Box): boolean =>
  one.left < other.right && other.left < one.right && one.top < other.bottom && other.top < one.bottom

describe.skipIf(!hasChromium)('the leaderboard page in a browser (skipped without Chromium)', () => {
  let browser: Browser
  let system: ActorSystem
  let page: ActorRef<PageActor>

  beforeAll(async () => {
    browser = await launchChromium()
    system = await ActorSystem.start()
    page = await system.spawn<typeof import('./page.actor.js')>(new URL('./page.actor.js', import.meta.url), {
      args: { port: 0 },
    })
  })
  afterAll(async () => {
    await browser?.close()
    await system?.close()
  })

  it.each(VIEWS)(
    'has no overlapping elements at a width of $width pixels in the $colorScheme theme',
    async ({ width, colorScheme }) => {
      const view = await browser.newPage({ viewport: { width, height: 800 }, colorScheme })
      await view.goto(await page.ask.address())
      for (const [name, places] of Object.entries(BOARDS)) {
        page.tell.show(places)
        const players = places.map(({ player }) => player)
        const textsShown = async () => (await boxesOf(view)).map(({ text }) => text)
        await expect.poll(textsShown).toEqual(expect.arrayContaining(players.filter(Boolean)))

        const boxes = await boxesOf(view)
        const covered = boxes.flatMap((box, index) =>
          boxes.slice(index + 1).flatMap((other) => (overlaps(box, other) ? [`${box.text} and ${other.text}`] : [])),
        )
        expect(covered, name).toEqual([])
        const cutOff = boxes.filter(({ left, right }) => left < 0 || right > width)
        expect(cutOff, name).toEqual([])
        const faint = boxes.filter(({ brightness, background }) => Math.abs(brightness - background) < 125)
        expect(faint, name).toEqual([])
        expect(boxes[0].background < 128).toBe(colorScheme === 'dark')
      }
      await view.close()
    },
  )
})
