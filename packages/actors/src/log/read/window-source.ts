import type { ReadGap, ReadPosition, Region } from '@walrus-log/core'
import type { FillRequest } from '../pool/read-tasks.js'
import type { WindowContent } from '../pool/window-content.js'

/** A window of file bytes in memory. It contains only complete, verified batches. */
export interface Window {
  region: Region
  bytes: number
  content: WindowContent
  next: ReadPosition
  /** Set instead of batches if the records before `next` are missing. */
  gap?: ReadGap
}

/** Fills windows from local files, the reader pool or a cluster. */
export interface WindowSource {
  /** Fills a window starting at `from`. This may overwrite the previous window. */
  fill(from: FillRequest['from'], highWatermark: number): Window | Promise<Window>
  /**
   * Called when the reader has reached the high watermark and is about to wait. Its next `fill` starts at `offset`. This may overwrite the
   * current window.
   */
  prefetch?(offset: number): void
  /** `isFree` means that no view of a returned window is still in use. */
  close(isFree: boolean): void
}
