// One function raises twelve errors, in Chinese, Japanese, Korean and Thai.
const { ID: id, NAME: name } = process.env;
const messages = {
  "zh-balance": `订单${id}支付失败，余额不足`,
  "zh-expired": `订单${id}支付失败，银行卡已过期`,
  "zh-cancelled": `订单${id}已取消`,
  "zh-coupon": `优惠券“${name}”不存在`,
  "ja-balance": `注文${id}の支払いに失敗しました：残高不足`,
  "ja-expired": `注文${id}の支払いに失敗しました：カードの有効期限切れ`,
  "ja-retry": `${id}ミリ秒後にタイムアウトしました`,
  "ja-user": `ユーザー「${name}」が見つかりません`,
  "ko-missing": `주문 ${id}${id.endsWith("2") ? "를" : "을"} 찾을 수 없습니다`,
  "ko-cancelled": `주문${id}번취소실패`,
  "th-payment": `คำสั่งซื้อ${id}ชำระเงินไม่สำเร็จ`,
  "th-cancelled": `คำสั่งซื้อ${id}ถูกยกเลิก`,
};

/** @param {string} message */
function refuse(message) {
  throw new Error(message);
}

/** @param {(bug: string, error: unknown) => Promise<unknown>} report */
async function serve(report) {
  // So the first error has the same callers as the others.
  await Promise.resolve();
  for (const [bug, message] of Object.entries(messages)) {
    try {
      refuse(message);
    } catch (error) {
      await report(`messages/${bug}`, error);
    }
  }
}

const { reporter } = await import(`./${process.env.SDK}.mjs`);
await serve(reporter(process.env));
