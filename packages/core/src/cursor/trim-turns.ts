/**
 * Keeps the trims of a buffer apart from the placing of its groups' cursors. Otherwise a new group could be placed at a first offset that
 * a trim is about to pass. Placements run concurrently, and wait only while their topic is trimmed.
 *
 * Invariant: no topic is in both `#placing` and `#trimming`.
 */
export class TrimTurns {
  readonly #placing = new Map<Promise<unknown>, string>()
  readonly #trimming = new Map<string, Promise<unknown>>()

  /** `action` reads the topic's offsets, and resolves when its cursors are in the cursor log. */
  place(topic: string, action: () => Promise<void>): Promise<void> {
    const trimming = this.#trimming.get(topic)
    if (trimming !== undefined) return trimming.then(() => this.place(topic, action))
    const placing = action()
    const end = (): void => void this.#placing.delete(placing)
    this.#placing.set(placing, topic)
    placing.then(end, end)
    return placing
  }

  /** `action` reads the cursors, and resolves when the trim is visible. */
  async trim(topic: string, action: () => Promise<void>): Promise<void> {
    for (let other = this.#busy(topic); other !== undefined; other = this.#busy(topic)) await other.catch(() => {})
    const trimming = action().finally(() => this.#trimming.delete(topic))
    this.#trimming.set(
      topic,
      trimming.catch(() => {}),
    )
    await trimming
  }

  #busy(topic: string): Promise<unknown> | undefined {
    for (const [placing, of] of this.#placing) if (of === topic) return placing
    return this.#trimming.get(topic)
  }
}
