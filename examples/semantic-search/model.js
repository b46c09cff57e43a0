import { pipeline } from '@huggingface/transformers'

const extract = await pipeline('feature-extraction', 'Xenova/all-MiniLM-L6-v2', { dtype: 'q8' })

/**
 * Each vector has length 1, so the product of two is their similarity.
 *
 * @param {string[]} texts
 * @returns {Promise<Float32Array[]>}
 */
export const embed = async (texts) =>
  Array.from(await extract(texts, { pooling: 'mean', normalize: true }), ({ data }) => data)
