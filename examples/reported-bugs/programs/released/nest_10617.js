// Gives each order to two NestJS event handlers: one logs it, and one copies it to invoices.
require("reflect-metadata");
const { Controller, Logger, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { Ctx, EventPattern, KafkaRetriableException, Transport } = require("@nestjs/microservices");
const { Kafka } = require("kafkajs");

/** @typedef {import("@nestjs/microservices").KafkaContext} KafkaContext */

const client = {
  clientId: "billing",
  brokers: (process.env.KAFKA_BOOTSTRAP_SERVERS ?? "").split(","),
};
const producer = new Kafka(client).producer();

/** @param {unknown} error */
function fail(error) {
  console.error(error);
  process.exit(1);
}

class BillingController {
  /** @param {KafkaContext} context */
  async audit(context) {
    Logger.debug(`order ${context.getPartition()}:${context.getMessage().offset}`);
  }

  /** @param {KafkaContext} context */
  async invoice(context) {
    const order = context.getMessage();
    const messages = [{ key: order.key, value: JSON.stringify(order.value) }];
    await producer.send({ topic: "invoices", acks: -1, messages }).catch((error) => {
      throw new KafkaRetriableException(error.message);
    });
  }

  onModuleInit() {
    return producer.connect();
  }

  onApplicationShutdown() {
    return producer.disconnect();
  }
}

class BillingModule {}

/**
 * Applies the decorators of an event handler, for which JavaScript has no syntax.
 * @param {"audit" | "invoice"} method
 */
function subscribe(method) {
  const target = BillingController.prototype;
  const descriptor = Object.getOwnPropertyDescriptor(target, method);
  Reflect.decorate([EventPattern("orders")], target, method, descriptor);
  Ctx()(target, method, 0);
}

async function main() {
  subscribe("audit");
  subscribe("invoice");
  Reflect.decorate([Controller()], BillingController);
  Reflect.decorate([Module({ controllers: [BillingController] })], BillingModule);

  const service = await NestFactory.createMicroservice(BillingModule, {
    transport: Transport.KAFKA,
    logger: ["error", "warn"],
    options: {
      client,
      consumer: { groupId: "billing" },
      subscribe: { fromBeginning: true },
    },
  });
  await service.enableShutdownHooks().listen();
}

main().catch(fail);
