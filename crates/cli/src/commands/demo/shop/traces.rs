//! The call trees of the shop's three requests.

pub(super) struct Operation {
    pub(super) service: &'static str,
    pub(super) name: &'static str,
    /// Typical duration without the children.
    pub(super) own_ms: u64,
    pub(super) database: Option<&'static str>,
    pub(super) children: &'static [Operation],
}

pub(super) const CHARGE: &str = "POST /v2/charges";
pub(super) const NOTIFY: &str = "NotifyCustomer";
pub(super) const RESERVE: &str = "ReserveStock";
pub(super) const UPDATE_ORDER: &str = "UPDATE orders";

pub(super) const PRODUCT: Operation = call(
    "storefront",
    "GET /products/{id}",
    9,
    &[
        call(
            "catalog",
            "GetProduct",
            6,
            &[query("catalog", "SELECT products", 7, "postgresql")],
        ),
        call("inventory", "CheckStock", 11, &[]),
    ],
);

pub(super) const CART: Operation = call(
    "storefront",
    "POST /cart",
    6,
    &[call(
        "cart",
        "AddItem",
        5,
        &[query("cart", "HSET cart", 2, "redis")],
    )],
);

pub(super) const CHECKOUT: Operation = call(
    "storefront",
    "POST /checkout",
    24,
    &[call(
        "checkout",
        "PlaceOrder",
        30,
        &[
            call(
                "cart",
                "GetCart",
                18,
                &[query("cart", "HGETALL cart", 3, "redis")],
            ),
            call(
                "inventory",
                RESERVE,
                40,
                &[query("inventory", "UPDATE stock", 55, "postgresql")],
            ),
            query("checkout", "INSERT orders", 35, "postgresql"),
            call(
                "payments",
                "Charge",
                14,
                &[
                    call("payments", "ScoreRisk", 60, &[]),
                    call("payments", CHARGE, 130, &[]),
                ],
            ),
            query("checkout", UPDATE_ORDER, 30, "postgresql"),
            call("mailer", NOTIFY, 45, &[]),
        ],
    )],
);

const fn call(
    service: &'static str,
    name: &'static str,
    own_ms: u64,
    children: &'static [Operation],
) -> Operation {
    Operation {
        service,
        name,
        own_ms,
        database: None,
        children,
    }
}

const fn query(
    service: &'static str,
    name: &'static str,
    own_ms: u64,
    database: &'static str,
) -> Operation {
    Operation {
        database: Some(database),
        ..call(service, name, own_ms, &[])
    }
}
