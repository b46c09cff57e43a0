/** After so many adds, the service is asked as usual. So it reads the records while they are still in the cache, and reports a full queue. */
const IDS_MAX = 256

/**
 * Remembers the ids of a thread's last jobs, for as long as no other record comes between them. An id that was free at one of their offsets is still
 * free after them, unless one of them has taken it. So the service can be asked while a record is being synced. Pure.
 */
export class LoneAdds {
  readonly #ids = new Set<string>()
  /** The offset of the first. */
  #from = 0

  /** Call when a job is stored. `freeAt` is the service's answer for its id, or -1. Returns true if the job is surely new. */
  note(id: string, offset: number, freeAt: number): boolean {
    const ids = this.#ids
    if (offset !== this.#from + ids.size || ids.size === IDS_MAX) {
      ids.clear()
      this.#from = offset
    }
    return offset >= 0 && ids.size < ids.add(id).size && freeAt >= this.#from && freeAt <= offset
  }
}
