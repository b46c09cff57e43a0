import { Piscina } from 'piscina'
import { add, stamp } from './work.js'

export { burn, pause } from './work.js'

export const stampAndMove = (bytes: Uint8Array<ArrayBuffer>): unknown => Piscina.move(stamp(bytes))

export default ([left, right]: [number, number]): number => add(left, right)
