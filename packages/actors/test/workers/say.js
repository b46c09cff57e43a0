/**
 * Sends a message to the parent process, and waits until it is flushed. Closing the channel right after a long message
 * would otherwise lose it.
 * @param {unknown} message
 * @returns {Promise<void>}
 */
export const say = (message) =>
  new Promise((resolve) => {
    if (process.send) process.send(message, () => resolve())
    else resolve()
  })
