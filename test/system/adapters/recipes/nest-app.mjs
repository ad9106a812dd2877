// A NestJS application around the manual's module, which recipes.spec.mjs compiles. It prints its URL.

import { CACHE_MANAGER } from "@nestjs/cache-manager";
import { Controller, Get, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { RingholdModule } from "./.manual/ringhold.module.js";

class StampController {
  stamp() {
    return app.get(CACHE_MANAGER).wrap("stamp", () => crypto.randomUUID());
  }
}
Get()(StampController.prototype, "stamp", { value: StampController.prototype.stamp });
Controller()(StampController);

class AppModule {}
Module({ imports: [RingholdModule], controllers: [StampController] })(AppModule);

const app = await NestFactory.create(AppModule, { logger: false });
// Unlike `enableShutdownHooks`, this leaves the process running unless the module closes its cache.
process.once("SIGTERM", () => app.close());
await app.listen(0, "127.0.0.1");
console.log(await app.getUrl());
