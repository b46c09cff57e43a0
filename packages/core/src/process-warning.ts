import { printableLines } from './shown.js'

/** Every process warning is emitted here. Warnings quote names and errors from users' input, whose control characters a terminal would execute. */
export function processWarning(words: string, code: string): void {
  process.emitWarning(printableLines(words), { code })
}
