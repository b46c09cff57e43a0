// Keeps the players' scores, and sends the top ten to the page at most four times a second.
import { defineActor } from 'walrus-log'

/**
 * @typedef {{ player: string, points: number }} Score
 * @typedef {{ player: string, points: number, games: number }} Place
 * @typedef {{ onRecords(records: readonly import('walrus-log').SubscribedRecord<Score>[]): void, top(): Place[] }} Board
 * @typedef {import('walrus-log').ActorRef<import('./page.actor.js').Page>} PageRef
 */

const PLACES = 10
const TELL_EVERY_MS = 250

export default defineActor(
  /** @param {import('walrus-log').ActorContext<Board, { page: PageRef }>} context */
  ({ args: { page }, timers }) => {
    /** @type {Map<string, Place>} */
    const players = new Map()
    const top = () => [...players.values()].sort((left, right) => right.points - left.points).slice(0, PLACES)
    return {
      onRecords(records) {
        for (const { value } of records) {
          const place = players.get(value.player) ?? { player: value.player, points: 0, games: 0 }
          place.points += value.points
          place.games++
          players.set(value.player, place)
        }
        // If the page's mailbox is full, this update is dropped and the next one replaces it.
        if (!timers.has('tell')) timers.once('tell', TELL_EVERY_MS, () => page.tell.show(top()))
      },
      top,
    }
  },
)
