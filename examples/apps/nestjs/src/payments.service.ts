/** Stands for the client of a payment provider, which charges once for each key. */
import { Injectable } from '@nestjs/common'

@Injectable()
export class PaymentsService {
  async charge(item: string, key: string): Promise<string> {
    console.log(`charged for ${item}`)
    return `receipt ${key}`
  }
}
