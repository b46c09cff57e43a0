// Runs the example's sink in a pool. Its position is the id of the last stored entry.
import store from './sink.js'

export const load = () => store.positions()[0] ?? null

export default ({ texts, position, previous }) => {
  const records = texts.map((text) => ({ value: JSON.parse(text) }))
  store(records, { positions: new Map([[0, position]]), previous: new Map([[0, previous]]) })
}
