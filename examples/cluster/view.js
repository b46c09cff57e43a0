// Displays the run: a live table on a terminal, plain lines in a pipe, and nothing with --json.

const REDRAW_MS = 250

export class View {
  #startedAt = performance.now()
  #shownAt = 0
  /** Flights acknowledged by each node, now and at the last redraw. @type {Map<number, number>} */
  #acknowledged = new Map()
  #shown = new Map()
  /** The leader of each lease so far. @type {number[]} */
  #leaders = []
  /** @type {Map<number, string>} */
  #nodes = new Map()
  /** @type {string[]} */
  #lines = []
  #total
  #isTerminal
  #isSilent

  /** @param {number} total @param {boolean} isSilent */
  constructor(total, isSilent) {
    this.#total = total
    this.#isSilent = isSilent
    this.#isTerminal = !isSilent && process.stdout.isTTY
  }

  /** @param {string} text */
  say(text) {
    const line = `${((performance.now() - this.#startedAt) / 1000).toFixed(1).padStart(5)} s  ${text}`
    this.#lines.push(line)
    if (this.#isTerminal) this.draw()
    else if (!this.#isSilent) console.log(line)
  }

  /** @param {number} id @param {string} state */
  node(id, state) {
    this.#nodes.set(id, state)
  }

  /** @param {number} node */
  acknowledged(node) {
    this.#acknowledged.set(node, (this.#acknowledged.get(node) ?? 0) + 1)
  }

  /** @param {number[]} leaders */
  leases(leaders) {
    const known = this.#leaders.length
    this.#leaders = leaders
    if (this.#isTerminal || this.#isSilent) return
    for (const [index, leader] of leaders.slice(known).entries())
      this.say(`node ${leader} writes, by lease ${known + index + 1}`)
  }

  draw() {
    if (!this.#isTerminal) return
    const now = performance.now()
    const seconds = (now - this.#shownAt) / 1000
    const sum = [...this.#acknowledged.values()].reduce((one, other) => one + other, 0)
    const rows = [...this.#nodes].map(([id, state]) => {
      const rate = ((this.#acknowledged.get(id) ?? 0) - (this.#shown.get(id) ?? 0)) / seconds
      const role = state === 'up' && this.#leaders.at(-1) === id ? 'writes the topic' : ''
      return `${String(id).padStart(4)}  ${state.padEnd(12)}${count(rate).padStart(9)}  ${role}`
    })
    const parts = [
      `${count(sum)} of ${count(this.#total)} flights are in`,
      ['node  state       flights/s', ...rows].join('\n'),
      `leases, by the node that wrote:\n  ${this.#leaders.join(' ')}`,
      this.#lines.join('\n'),
    ]
    process.stdout.write(`\u001b[H\u001b[2J${parts.join('\n\n')}\n`)
    this.#shownAt = now
    this.#shown = new Map(this.#acknowledged)
  }

  /** Redraws periodically. Returns a function that stops the redrawing. */
  begin() {
    const timer = setInterval(() => this.draw(), REDRAW_MS)
    return () => clearInterval(timer)
  }
}

/** @param {number} number */
export const count = (number) => Math.round(number).toLocaleString('en')
